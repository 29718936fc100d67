import { Client } from 'pg';
import { OutboxStopwatch } from '../harness/outbox-figures.js';
import { claimSize, claimStatement, outcomeStatement, promoteStatement } from '../harness/outbox-package.js';
import { OUTBOX_SCHEMA, type OutboxRun } from '../harness/outbox.js';
import { endWithResult, programInput } from '../harness/program.js';

/** Baseline: repeats the relay's two transactions with bare `pg`, using one connection per loop. */
const { url, count, workers, fanIn } = programInput<OutboxRun>();

interface Row {
  readonly event_id: string;
  readonly delivery_generation: number;
  readonly claim_token: string;
  readonly publication_attempt_id: string;
  readonly scope_key: string | null;
}

const claim = claimStatement(claimSize(fanIn, workers * fanIn), false);
const stopwatch = new OutboxStopwatch();
let done = 0;

async function loop(owner: string): Promise<void> {
  const client = new Client({ connectionString: url, options: `-c search_path=${OUTBOX_SCHEMA}` });
  await client.connect();
  while (done < count) {
    const sentAtMs = performance.now();
    const { rows } = await client.query<Row>({ ...claim, values: [owner, 60_000, 10_000, 50, null] });
    stopwatch.claimed(sentAtMs);
    if (rows.length === 0) continue;
    const outcomes = rows.map((row) => ({ ...row, ...OUTCOME }));
    await client.query('BEGIN');
    await client.query({ ...outcomeStatement, values: [JSON.stringify(outcomes), owner] });
    await client.query({ ...promoteStatement, values: [rows.map((row) => row.scope_key)] });
    await client.query('COMMIT');
    done += rows.length;
  }
  await client.end();
}

const OUTCOME = {
  envelope_bytes: undefined,
  state: 'DELIVERY_RECORDED',
  delay_ms: null,
  certainty: 'ACCEPTED',
  disposition: null,
  failure_class: null,
  failure_stage: null,
  producer_generation: 'bench',
  record_reference: 'bench@1',
};

await Promise.all(Array.from({ length: workers }, (_, index) => loop(`loop-${index}`)));
endWithResult(stopwatch.figures(done));
