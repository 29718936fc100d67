import { join } from 'node:path';
import { inOneBlock, startContender, type Contender } from '../../harness/contender.js';
import type { Measurement } from '../../harness/measurement.js';
import { ofBatches } from '../../harness/per-message.js';
import type { Workbench } from '../../harness/workbench.js';
import type { Target } from './client.js';

const GENERATOR = join(import.meta.dirname, 'generator.program.js');

/** What the generator does with a peer. */
export interface Work {
  /** `single`: one message at a time. `batch`: several in one call. `deliver`: from publish to committed verdict. */
  readonly kind: 'single' | 'batch' | 'deliver';
  /** Publishes, or batches, under way at once. */
  readonly concurrency: number;
  /** Messages of one batch. */
  readonly batchSize: number;
  /** For `deliver`: messages that are published and not yet committed. */
  readonly outstanding: number;
  /** So many times as long as usual, 1 where it is left out. */
  readonly warmUps?: number;
}

export interface Order extends Work {
  readonly target: Target;
}

/** The load on a peer, from a process of its own. All figures are per message, but the times of `batch`, which are those of a batch. */
export async function loadOn(bench: Workbench, target: Target, work: Work): Promise<Contender> {
  const order: Order = { ...work, target };
  const contender = { ...(await startContender(bench, GENERATOR, order)), warmUps: work.warmUps ?? 1 };
  return work.kind === 'batch' ? ofBatches(contender, work.batchSize) : contender;
}

/** Measures a peer alone, in one block. */
export function putUnderLoad(bench: Workbench, target: Target, work: Work): Promise<Measurement> {
  return inOneBlock(bench.scale, loadOn(bench, target, work));
}
