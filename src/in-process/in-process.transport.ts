import {
  type CancelRequest,
  type ProducerTransport,
  type TransportAnswer,
  TransportError,
  type TransportRequest,
} from '../producer/index.js';
import type { PublishEndpoint } from './publish.endpoint.js';

/** Passes a producer's requests to the broker in the same process. */
export class InProcessTransport implements ProducerTransport {
  /** @param whilePublishing tracks each publish until it has a response */
  constructor(
    private readonly endpoint: PublishEndpoint,
    private readonly whilePublishing: <T>(publish: Promise<T>) => Promise<T> = (publish) => publish,
  ) {}

  send({ path, headers, body, signal }: TransportRequest): Promise<TransportAnswer> {
    if (signal.aborted) return Promise.reject(new TransportError('aborted', false));
    return this.whilePublishing(this.endpoint.publish({ isBatch: path === '/messages/batch', headers, body }));
  }

  cancel({ path, signal }: CancelRequest): Promise<TransportAnswer> {
    if (signal.aborted) return Promise.reject(new TransportError('aborted', false));
    return this.whilePublishing(this.endpoint.cancel(path));
  }

  async close(): Promise<void> {}
}
