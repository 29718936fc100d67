# See docs/operations/deployment.md.
services:
  mmmq:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    image: mmmq
    restart: unless-stopped
    # The broker needs up to shutdown-grace-ms (default 5 s) plus 15 s to stop.
    stop_grace_period: 30s
    read_only: true
    cap_drop: [ALL]
    ulimits:
      nofile: 65536
    ports:
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8090:8090
    environment:
      MMMQ_ADMIN_HOST: 0.0.0.0
      MMMQ_ADMIN_PORT: '8090'
      MMMQ_AUTH_TOKENS: ${MMMQ_AUTH_TOKENS:?create a token with "mmmq token create"}
      MMMQ_LOG_FORMAT: json
    volumes:
      - data:/app/data
      # For dispatchers and retention, mount a settings file:
      # - ./mmmq.yaml:/app/config/mmmq.yaml:ro

volumes:
  data:
