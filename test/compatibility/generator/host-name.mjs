import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

/** The shared engines store the host name, and clients of job queues send it. */
export function fixHostName() {
  os.hostname = () => 'fixture';
  syncBuiltinESMExports();
}
