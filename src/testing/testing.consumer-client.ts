import { setImmediate } from 'node:timers/promises';
import type { ConsumerEndpoint } from '../consumer/index.js';
import type { ConsumerReply, ConsumerRequest } from '../core/index.js';
import { InProcessConsumerClient, timeoutReason } from '../in-process/index.js';
import type { ConsumerFault, ConsumerFaults } from './consumer-fault.js';
import { deliveriesOf, type TestingDelivery } from './testing-delivery.js';
import type { TestingClock } from './testing.clock.js';

interface TestingConsumerClientDependencies {
  readonly endpoint: Pick<ConsumerEndpoint, 'deliver'>;
  readonly clock: TestingClock;
  readonly faults: ConsumerFaults;
  readonly onDelivery: (delivery: TestingDelivery) => void;
}

/** An in-process client that uses the test clock, injects faults and records each attempt. */
export class TestingConsumerClient extends InProcessConsumerClient {
  private readonly inFlight = new Set<Promise<ConsumerReply>>();

  constructor(private readonly deps: TestingConsumerClientDependencies) {
    super(deps.endpoint, deps.clock);
  }

  /** Resolves when all attempts currently in flight have finished. */
  async settled(): Promise<void> {
    await Promise.all(this.inFlight);
  }

  get isIdle(): boolean {
    return this.inFlight.size === 0;
  }

  override async post(request: ConsumerRequest): Promise<ConsumerReply> {
    const { faults, clock, onDelivery } = this.deps;
    const fault = faults.take(String(request.headers['mmmq-topic']));
    const attempt = fault === undefined ? super.post(request) : this.fail(fault, request);
    this.inFlight.add(attempt);
    try {
      const reply = await attempt;
      for (const delivery of deliveriesOf(request, reply, clock.now())) onDelivery(delivery);
      return reply;
    } finally {
      this.inFlight.delete(attempt);
    }
  }

  private async fail(fault: ConsumerFault, request: ConsumerRequest): Promise<ConsumerReply> {
    switch (fault.kind) {
      case 'refused':
        return { kind: 'failure', reason: 'connection refused (ECONNREFUSED)' };
      case 'timeout': {
        const disconnected = new AbortController();
        const late = this.deliver(request, disconnected.signal);
        // Lets the listener start.
        await setImmediate();
        disconnected.abort(new Error('the dispatcher closed the connection'));
        await late;
        this.deps.clock.advance(request.timeoutMs);
        return { kind: 'failure', reason: timeoutReason(request) };
      }
      case 'answerLost':
        await this.deliver(request, new AbortController().signal);
        return { kind: 'failure', reason: 'connection reset (ECONNRESET)' };
      case 'status': {
        const { status, retryAfterSeconds } = fault;
        return { kind: 'answer', status, body: Buffer.from(''), retryAfter: retryAfterSeconds?.toString() };
      }
      case 'garbage':
        return { kind: 'answer', status: 200, body: Buffer.from('<html>It works!</html>') };
    }
  }
}
