# Only a newer Compose reads this file.
services:
  store:
    pre_start:
      - command: [sh, -c, "touch /layer; echo $$(id -g) $$PWD $$PRICE $$(cat /data/seed) >/data/steps; chmod 666 /data/steps"]
      - command: [sh, -c, "test ! -e /layer && echo $$(id -u) $$PWD $$PRICE >>/data/steps"]
        user: app
        working_dir: /etc
        environment: { PRICE: free }
