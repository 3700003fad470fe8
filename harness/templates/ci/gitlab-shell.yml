  # Containers need an engine on the same machine. So name the tag of a shell runner that has Docker and Python, and
  # the packages iproute2, nftables, e2fsprogs, libfaketime and strace.
  tags: [shell]
  before_script:
    - if [ -n "$COMPOSE_FILE" ]; then docker compose pull --ignore-buildable --ignore-pull-failures; fi
    - for image in $KNHK_IMAGES; do docker pull "$image"; done
    - python3 -m venv .venv
    - . .venv/bin/activate
