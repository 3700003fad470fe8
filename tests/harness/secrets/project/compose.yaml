services:
  app:
    image: knhk-example-python
    pull_policy: never
    command: ["python3", "/app/server.py", "${SHOP_A}"]
    working_dir: /data
    deploy: {replicas: 2}
    env_file: settings/of-service
    environment: {SHOP_A: "${SHOP_A}", SHOP_URL: "${SHOP_URL}"}
    secrets: [shop]
    volumes: ["./server.py:/app/server.py:ro", "./talk.py:/app/talk.py:ro", /data]
secrets:
  shop: {file: settings/shop}
