import type { Sample } from '../state/live.js';

export type Values = (number | null)[];

/** The growth of a total per second. A total that fell, as after a restart of the broker, leaves a gap. */
export function ratesOf(samples: readonly Sample[], totalOf: (sample: Sample) => number | undefined): Values {
  return samples.map((sample, index) => {
    const before = samples[index - 1];
    if (before === undefined) return null;
    const growth = (totalOf(sample) ?? NaN) - (totalOf(before) ?? NaN);
    return growth >= 0 ? (growth * 1000) / (sample.at - before.at) : null;
  });
}
