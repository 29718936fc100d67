import { inMessageSpan, isTraced } from '../../common/telemetry/index.js';
import type { ConsumerClient, ConsumerReply, ConsumerRequest } from '../../core/index.js';
import type { Activity } from './activity.js';
import type { DispatcherRuntime } from './dispatcher.runtime.js';

/** Counts and times the requests of one dispatcher. */
export class MeteredClient implements ConsumerClient {
  constructor(
    private readonly client: ConsumerClient,
    private readonly dispatcher: string,
    private readonly activity: Activity,
    private readonly runtime: Pick<DispatcherRuntime, 'clock' | 'onAttempt'>,
  ) {}

  async post(request: ConsumerRequest): Promise<ConsumerReply> {
    const { clock, onAttempt } = this.runtime;
    const startMs = clock.monotonicMs();
    this.activity.inFlight += 1;
    try {
      const { headers } = request;
      if (!isTraced(headers['traceparent'])) return await this.client.post(request);
      const step = { parent: headers, topic: headers['mmmq-topic'], dispatcher: this.dispatcher, errorTypeOf };
      return await inMessageSpan({ name: 'deliver', ...step }, () => this.client.post(request));
    } finally {
      this.activity.inFlight -= 1;
      onAttempt?.(this.dispatcher, (clock.monotonicMs() - startMs) / 1000);
    }
  }

  close(): Promise<void> {
    return this.client.close();
  }
}

function errorTypeOf(reply: ConsumerReply): string | undefined {
  if (reply.kind === 'failure') return 'no_response';
  return reply.status >= 200 && reply.status < 300 ? undefined : String(reply.status);
}
