# A shop: an API queues orders in Redis, and two workers ship them. Nothing here is for the harness.
# TAKE=pop and APPENDFSYNC=no each plant a bug.
x-app: &app
  image: knhk-example-orders
  environment:
    REDIS_HOST: redis
    TAKE: ${TAKE:-move}
  build: app
  pull_policy: never
  restart: unless-stopped
  depends_on:
    migrate: { condition: service_completed_successfully }

services:
  redis:
    image: knhk-example-redis
    pull_policy: never
    # A power loss or a failed sync can leave zeros at the end of its log, and Redis then refuses to start.
    # So each start writes the log anew, without them. The shop stores only text.
    entrypoint:
      - sh
      - -ec
      - |
        for log in $$(find . -name '*.incr.aof'); do
          tr -d '\0' < $$log > repaired
          sync repaired
          mv repaired $$log
          sync appendonlydir
        done
        exec "$$@"
      - repair-log
    command: redis-server --protected-mode no --save "" --appendonly yes --appendfsync ${APPENDFSYNC:-always}
    volumes: ["redis-data:/data"]
    healthcheck:
      test: redis-cli ping | grep -q PONG
      interval: 1s

  migrate:
    <<: *app
    command: [migrate]
    restart: "no"
    depends_on:
      redis: { condition: service_healthy }

  api:
    <<: *app
    command: [api]
    ports: ["127.0.0.1:8000:8000"]
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health"]
      interval: 1s

  worker:
    <<: *app
    command: [worker]
    deploy: { replicas: 2 }

volumes:
  redis-data:
