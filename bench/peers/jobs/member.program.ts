import { serveCalls } from '../../harness/called-program.js';
import { programInput } from '../../harness/program.js';
import { BULK_SIZE, CONCURRENCY } from './application.js';
import { openLibrary } from './library.js';
import { type JobSystem, machineMs, type MemberCalls } from './member.js';

const library = await openLibrary(programInput<JobSystem>());
const progress = { completed: 0, lastMs: 0 };

function onCompleted(): void {
  progress.completed += 1;
  progress.lastMs = machineMs();
}

serveCalls<MemberCalls>({
  async fill(count, groups) {
    for (let added = 0; added < count; added += BULK_SIZE) {
      const length = Math.min(count - added, BULK_SIZE);
      await library.addBulk(Array.from({ length }, (_, index) => (groups ? (added + index) % groups : undefined)));
    }
  },
  work: async () => void (await library.work({ concurrency: CONCURRENCY, processor: async () => {}, onCompleted })),
  progress: () => progress,
});
