# Build from the repository's root: docker build -f deploy/Dockerfile -t mmmq .
FROM node:26-slim AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm pack --silent && node deploy/image-manifest.mjs > image.json

FROM node:26-slim
WORKDIR /app
COPY --from=build /src/image.json package.json
COPY --from=build /src/mmmq-*.tgz /src/deploy/healthcheck.mjs ./
RUN npm install --ignore-scripts --no-audit --no-fund --cache .cache && rm -r .cache \
  && mkdir data && chown 1000:1000 data
ENV NODE_ENV=production SERVER_HOST=0.0.0.0
# A number, so that Kubernetes can check runAsNonRoot.
USER 1000:1000
VOLUME /app/data
EXPOSE 8080 8090
# The port opens after recovery, which can take minutes with many topics.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["node", "healthcheck.mjs"]
# No shell and no npm in between, so that the broker gets SIGTERM.
ENTRYPOINT ["node", "node_modules/mmmq/dist/cli/main.js"]
CMD ["start"]
