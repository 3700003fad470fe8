  # Real nodes need a runner with security_opt = ["seccomp=unconfined"], and their power losses privileged = true.
  # A subject with images needs a shell runner that has Docker. For that, delete this file, and run `knhk init`.
  image: python:@PYTHON@
  before_script:
    - apt-get update -qq
    - apt-get install -y -qq iproute2 nftables e2fsprogs libfaketime strace ${KNHK_TOOLS:+golang}
