name: machine
description: Gives an Ubuntu runner what real nodes need, and tells .ci/run its Python and its base image.
inputs:
  python:
    description: The version of Python.
    default: "3.11"
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with: { python-version: "${{ inputs.python }}" }
    - uses: actions/setup-go@v7
      with: { go-version: stable, cache: false }
    # Since Ubuntu 24.04, AppArmor allows no user namespaces by default.
    # Yama lets only root trace another process, which the fault slow-disk does.
    - shell: bash
      run: |
        sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        sudo sysctl kernel.yama.ptrace_scope=0
        sudo apt-get update -qq
        sudo apt-get install -y -qq iproute2 nftables e2fsprogs libfaketime strace
        sudo git config --system safe.directory "$PWD"
    - shell: bash
      env: { VERSION: "${{ inputs.python }}" }
      run: |
        echo "PYTHON=python$VERSION" >> "$GITHUB_ENV"
        echo "BASE_IMAGE=python:$VERSION-slim" >> "$GITHUB_ENV"
