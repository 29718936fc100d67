// Reads large results with a released client. Its arguments: that client's module, a URL, and a job with large logs.
import { Queue } from 'bullmq';

const [library, url, id] = process.argv.slice(2);
const { mmmqConnection } = await import(library);
const queue = new Queue('mail', { connection: mmmqConnection({ url }) });
const refusalOf = (call) => call.then(() => 'served').catch(({ code, message }) => `${code} ${message}`);
console.log(`jobs ${(await queue.getJobs(['waiting'])).filter(({ data }) => data.length > 1e6).length}`);
console.log(`logs ${await refusalOf(queue.getJobLogs(id))}`);
console.log(`add ${await refusalOf(queue.add('huge', 'x'.repeat(40 << 20)))}`);
await queue.close();
