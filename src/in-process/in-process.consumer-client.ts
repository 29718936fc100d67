import { setImmediate } from 'node:timers/promises';
import { WaitEnd, type Clock } from '../common/async/index.js';
import type { ConsumerEndpoint } from '../consumer/index.js';
import type { ConsumerClient, ConsumerReply, ConsumerRequest } from '../core/index.js';

/** A `ConsumerClient` that calls a consumer in the same process. */
export class InProcessConsumerClient implements ConsumerClient {
  constructor(
    private readonly endpoint: Pick<ConsumerEndpoint, 'deliver'>,
    private readonly clock: Clock,
  ) {}

  post(request: ConsumerRequest): Promise<ConsumerReply> {
    const { clock } = this;
    const disconnected = new AbortController();
    // An AbortController would create an exception for every response.
    const responded = new WaitEnd();
    return new Promise<ConsumerReply>((resolve) => {
      const settle = (reply: ConsumerReply): void => {
        if (responded.aborted) return;
        responded.end();
        request.signal.removeEventListener('abort', stop);
        if (reply.kind === 'failure') disconnected.abort(new Error(reply.reason));
        resolve(reply);
      };
      const stop = (): void => settle({ kind: 'failure', reason: 'broker is stopping' });
      void clock
        .sleep(request.timeoutMs, responded)
        .then(() => (responded.aborted ? undefined : settle({ kind: 'failure', reason: timeoutReason(request) })));
      request.signal.addEventListener('abort', stop);
      void this.deliver(request, disconnected.signal).then(settle);
    });
  }

  async close(): Promise<void> {}

  protected async deliver(
    { path, headers, body, maxAnswerBytes }: ConsumerRequest,
    signal: AbortSignal,
  ): Promise<ConsumerReply> {
    // Yield like a real network, so that a listener that produces to its own topic forever cannot starve the process.
    await setImmediate();
    try {
      const response = await this.endpoint.deliver({ isBatch: path.endsWith('/batch'), headers, body, signal });
      const bytes = Buffer.from(response.body);
      if (bytes.length > maxAnswerBytes)
        return { kind: 'failure', reason: `response larger than ${maxAnswerBytes} bytes` };
      return {
        kind: 'answer',
        status: response.status,
        body: bytes,
        retryAfter: response.headers?.['retry-after']?.toString(),
        isLocal: true,
      };
    } catch (error) {
      return { kind: 'failure', reason: `the consumer failed unexpectedly (${String(error)})` };
    }
  }
}

export function timeoutReason({ timeoutMs }: ConsumerRequest): string {
  return `no response within ${timeoutMs} ms`;
}
