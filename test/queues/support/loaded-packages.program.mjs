// Prints which of the driver and Nest are loaded after a job has been added through each connection.
import { createRequire, registerHooks } from 'node:module';

// Nest is made of ES modules, which no cache lists. An import of it fails instead.
registerHooks({
  resolve(name, context, next) {
    if (name.startsWith('@nestjs/')) throw new Error(context.parentURL + ' imports ' + name);
    return next(name, context);
  },
});
const { Queue } = await import('bullmq');
const { mmmqConnection } = await import('../../../dist/jobs/bullmq/index.js');

for (const options of [{ memory: 'test' }, { postgres: { url: process.env.URL, schema: process.env.SCHEMA } }]) {
  const queue = new Queue('mail', { connection: mmmqConnection(options) });
  await queue.add('job', {});
  await queue.close();
  const paths = Object.keys(createRequire(import.meta.url).cache);
  const loaded = ['pg', '@nestjs'].filter((name) => paths.some((path) => path.includes(`/node_modules/${name}/`)));
  console.log([`${Object.keys(options)[0]}:`, ...loaded].join(' '));
}
