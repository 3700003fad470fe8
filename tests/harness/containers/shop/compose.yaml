# A project with many keys of Compose.  Its image has no programs: it borrows this machine's /usr.
x-idle: &idle
  image: ${SHOP_IMAGE}
  build: image
  command: [sleep, "600"]

services:
  stock-up:
    <<: *idle
    command: [sh, -c, "getent hosts till > /board/till; echo stocked > /board/note"]
    volumes: ["/usr:/usr:ro", "board:/board"]

  till:
    <<: *idle
    command: [python3, -u, -m, http.server, "8000"]
    hostname: front-desk
    container_name: the-till
    ports: ["127.0.0.1::8000"]
    networks:
      floor: { aliases: [checkout], ipv4_address: 172.29.3.10 }
    extra_hosts: ["supplier:127.0.0.9"]
    env_file: till.env
    environment: { PRICE: "5$$ each" }
    secrets: [pin, safe]
    configs: [{ source: hours, target: /hours.conf }]
    post_start: [{ command: [touch, /tmp/opened] }]
    init: true
    working_dir: /tmp
    ulimits: { nofile: 2345 }
    shm_size: 23m
    sysctls: { net.core.somaxconn: 321 }
    volumes: ["/usr:/usr:ro", "ledger:/ledger", "board:/board", "./prices.txt:/prices.txt", "./uploads:/uploads"]
    healthcheck: { test: "test -e $$PWD/opened", interval: 200ms, retries: 100 }
    depends_on:
      stock-up: { condition: service_completed_successfully }

  clerk:
    <<: *idle
    command: [sh, -c, "test ! -e /board/strike && until rm /scratch/quit 2>/dev/null; do sleep 0.1; done; exit 3"]
    user: "1000"
    restart: on-failure
    deploy: { replicas: 2 }
    networks: [floor, office]
    volumes: ["/usr:/usr:ro", "board:/board:ro"]
    depends_on:
      till: { condition: service_healthy }

networks:
  floor: { ipam: { config: [{ subnet: 172.29.0.0/16 }] } }
  office: {}
volumes:
  board: {}
  ledger: { external: true, name: "${SHOP_LEDGER}" }
secrets:
  pin: { file: pin.txt }
  safe: { environment: SHOP_SAFE }
configs:
  hours: { content: nine to five }
