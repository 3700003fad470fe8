  # Containers need an engine on the same machine. So name the tag of a shell runner that has Docker and Python, and
  # the packages iproute2, nftables, e2fsprogs, libfaketime and strace.
  tags: [shell]
  before_script:
    - python3 -m venv .venv
    - . .venv/bin/activate
