      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "@PYTHON@" }
      # Real nodes need these tools, and user namespaces, which Ubuntu's AppArmor restricts by default.
      - run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo apt-get update -qq
          sudo apt-get install -y -qq iproute2 nftables e2fsprogs libfaketime strace
      - run: python -m pip install "${KNHK_SOURCE:?fill it in at the top of this workflow}" $KNHK_PACKAGES
      - if: env.COMPOSE_FILE != ''
        run: docker compose pull --ignore-buildable --ignore-pull-failures
      - if: env.KNHK_IMAGES != ''
        run: for image in $KNHK_IMAGES; do docker pull "$image"; done
      - if: env.KNHK_TOOLS != ''
        run: python -P -c "import faults.toxiproxy as t; print(t.install_command())" | bash
      # Install or build here the programs that your nodes run.
