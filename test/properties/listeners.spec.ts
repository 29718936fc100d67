import { describe } from '@jest/globals';
import { SimulatedDisk } from '../crash/simulated-disk.js';
import { fileEngine } from '../support/file-engine.js';
import { describeListeners } from './listeners.suite.js';

describe('a dispatcher on files', () => {
  describeListeners(24, (seed) => {
    let { state } = SimulatedDisk.empty(seed);
    return async () => {
      const disk = SimulatedDisk.of(state, seed);
      const { engine } = fileEngine('/data', { fileSystem: disk });
      await engine.open();
      return { engine, kill: () => void (state = disk.state), dispose: () => engine.close() };
    };
  });
});
