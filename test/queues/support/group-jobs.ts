import type { Job, JobsOptions, Queue } from 'bullmq';
import { elapsedMs, type MemoryQueues } from './memory-queues.js';

/** The letter of a name is the job's group, and `u` stands for none. */
export function add(queue: Queue, names: string, options: JobsOptions = {}): Promise<Job[]> {
  return queue.addBulk(
    names.split(' ').map((name) => {
      const group = name.startsWith('u') ? undefined : { id: name[0] };
      return { name, data: {}, opts: { ...options, jobId: name, group } };
    }),
  );
}

/** Starts a worker whose jobs take 100 ms. @returns each job's name and start time */
export function work(memory: MemoryQueues, concurrency: number, fails: (job: Job) => boolean = () => false): string[] {
  const starts: string[] = [];
  const processor = async (job: Job): Promise<void> => {
    starts.push(`${job.name}@${elapsedMs()}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
    if (fails(job)) throw new Error('no');
  };
  memory.worker(processor, { concurrency });
  return starts;
}
