// The image's health check. It exits with 0 if the broker responds, with or without TLS.
import http from 'node:http';
import https from 'node:https';

const port = process.env.SERVER_PORT ?? process.env.PORT ?? 8080;
// The certificate is for the public name, and the request never leaves the container.
const options = { host: '127.0.0.1', port, path: '/health/live', rejectUnauthorized: false };

const isLive = (client) =>
  new Promise((resolve) => {
    client.get(options, ({ statusCode }) => resolve(statusCode === 200)).on('error', () => resolve(false));
  });

process.exit((await isLive(http)) || (await isLive(https)) ? 0 : 1);
