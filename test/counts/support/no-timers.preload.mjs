// Polls, heartbeats and lock renewals run on timers, so their number grows with the machine's load. In a process that
// is started with `--import` of this file they never run, and a count depends only on the operations.
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';

/** A shorter wait may be part of an operation. */
const LONG_MS = 100;
const NEVER_MS = 2 ** 31 - 1;

for (const name of ['setTimeout', 'setInterval']) {
  const set = timers[name];
  const stretched = (callback, ms, ...rest) => set(callback, ms >= LONG_MS ? NEVER_MS : ms, ...rest);
  // The properties are what util.promisify uses.
  timers[name] = globalThis[name] = Object.defineProperties(stretched, Object.getOwnPropertyDescriptors(set));
}
syncBuiltinESMExports();
