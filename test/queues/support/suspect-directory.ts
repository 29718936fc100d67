import { newJob, TAKER, TestStore } from './store-fixture.js';

/** Leaves the queue `exports` with a job that was active in two crashes. A store alone closes as if it were killed. */
export async function leaveSuspectIn(dir: string): Promise<void> {
  for (let life = 0; life < 2; life += 1) {
    const store = await TestStore.onFiles(dir, {});
    await store.call('addJobs', 'bull:exports', [newJob('export', '{}', { id: 'yearly' })]);
    await store.work('recoverStalled', 'bull:exports', 5);
    await store.work('take', 'bull:exports', TAKER);
    await store.close();
  }
}
