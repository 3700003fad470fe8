# The service `store` prints what each key has done to it.  test_as_compose.py has the right values.
services:
  early:
    image: ${PROBES_IMAGE}
    command: [sh, -c, "echo early >>/shared/order; exec sleep 999"]
    volumes: ["shared:/shared"]
    post_start:
      - command: [sh, -c, "sleep 0.3; echo hook-1 >>/shared/order"]
      - command: [sh, -c, "echo hook-2 >>/shared/order"]
    networks: { default: { aliases: [alias], ipv4_address: 172.29.77.9 } }
  sealed:
    image: ${PROBES_IMAGE}
    read_only: true
    user: "0:1000"
    group_add: [extra]
    command:
      - sh
      - -c
      - |
        touch /new || echo yes >/shared/sealed
        echo $$(id -u) $$(id -G) >/shared/user
        dd if=/dev/zero of=/long/filler bs=64k count=9
        echo $$(stat -c %a /long) $$(stat -c %s /long/filler) >/shared/long
    volumes:
      - shared:/shared
      - { type: tmpfs, target: /long, tmpfs: { mode: 0710, size: 128k } }
  store:
    image: ${PROBES_IMAGE}
    depends_on:
      early: { condition: service_started }
      sealed: { condition: service_completed_successfully }
    entrypoint: [sh, /probes.sh]
    command: [an, argument]
    environment: { PRICE: 5$$ }
    working_dir: /tmp
    init: true
    hostname: front
    domainname: shop.test
    links: ["early:linked"]
    dns_search: [shop.test]
    dns_opt: ["attempts:1"]
    extra_hosts: ["fixed:127.0.0.9", "gateway:host-gateway"]
    shm_size: 64k
    tmpfs: ["/short:mode=750,size=192k"]
    volumes:
      - shared:/shared
      - filled:/data
      - ./probes.sh:/probes.sh:ro
    configs: [{ source: script, target: /script, mode: 0550 }, plain]
    secrets: [{ source: pin, target: renamed, mode: 0400 }]
    post_start:
      - command: [sh, -c, "echo $$(id -u) $$PWD $$PRICE $$OWN >>/tmp/post_start"]
        user: app
        working_dir: /etc
        environment: { OWN: own }
    pre_stop:
      - command: [sh, -c, "sleep 0.2; echo $$(id -u) $$PWD $$OWN >/tmp/pre_stop"]
        user: app
        working_dir: /bin
        environment: { OWN: last }
    stop_signal: SIGUSR1
    stop_grace_period: 2s
networks:
  default: { internal: true, ipam: { config: [{ subnet: 172.29.77.0/24 }] } }
volumes: { shared: {}, filled: {} }
configs:
  script: { content: "#!/bin/sh\necho runs\n" }
  plain: { content: text }
secrets:
  pin: { environment: PROBES_PIN }
