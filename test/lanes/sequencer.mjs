import { normalize } from 'node:path';
import Sequencer from '@jest/test-sequencer';
import { SLOW_SPECS } from './lanes.mjs';

/** Without timings from an earlier run, Jest starts the largest files first, and a slow small one ends a lane alone. */
export default class SlowFirst extends Sequencer {
  async sort(tests) {
    const isSlow = ({ path }) => SLOW_SPECS.some((spec) => path.endsWith(normalize(spec)));
    const sorted = await super.sort(tests);
    return [...sorted.filter(isSlow), ...sorted.filter((test) => !isSlow(test))];
  }
}
