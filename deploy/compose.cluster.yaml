# Three nodes on PostgreSQL. See docs/operations/deployment.md.
x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  depends_on:
    postgres: { condition: service_healthy }
  # A node needs up to shutdown-grace-ms (default 5 s) plus 15 s to stop.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  environment:
    MMMQ_BROKER_ENGINE: postgres
    MMMQ_BROKER_POSTGRES_URL: postgres://mmmq:${POSTGRES_PASSWORD:?choose a password of letters and digits}@postgres/mmmq
    MMMQ_ADMIN_HOST: 0.0.0.0
    MMMQ_ADMIN_PORT: '8090'
    MMMQ_AUTH_TOKENS: ${MMMQ_AUTH_TOKENS:?create a token with "mmmq token create"}
    MMMQ_LOG_FORMAT: json
  # For dispatchers and retention, mount a settings file:
  # volumes: [./mmmq.yaml:/app/config/mmmq.yaml:ro]

services:
  mmmq-1:
    <<: *node
    ports: ['127.0.0.1:8081:8080', '127.0.0.1:8091:8090']
  mmmq-2:
    <<: *node
    ports: ['127.0.0.1:8082:8080', '127.0.0.1:8092:8090']
  mmmq-3:
    <<: *node
    ports: ['127.0.0.1:8083:8080', '127.0.0.1:8093:8090']
  # One server, with no standby. In production, use your own database.
  postgres:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_USER: mmmq
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?choose a password of letters and digits}
    healthcheck:
      # Over TCP, because the server that initializes the database listens only on its socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, mmmq]
      interval: 2s
      retries: 30
    volumes:
      - database:/var/lib/postgresql/data

volumes:
  database:
