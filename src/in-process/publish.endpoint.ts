import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { DelayService } from '../broker/delay/index.js';
import { MessagesController, PublishBodyReader } from '../broker/publish/index.js';
import type { BrokerSettings } from '../broker/settings/index.js';
import type { TopicQueueService } from '../broker/topic-queue/index.js';
import {
  respond,
  type BodyRule,
  type ReceivedBody,
  rejectionResponse,
  type RequestBody,
} from '../common/http/index.js';

/** An in-process publish request. */
interface PublishRequest {
  readonly isBatch: boolean;
  /** Names are lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

interface PublishResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

/** Calls the broker's controller without an HTTP server, so responses match the real broker's byte for byte. */
export class PublishEndpoint {
  private readonly controller: MessagesController;

  constructor(topicQueues: TopicQueueService, settings: BrokerSettings, delays: DelayService) {
    this.controller = new MessagesController(topicQueues, new BodiesInMemory(settings), delays);
  }

  publish({ isBatch, headers, body }: PublishRequest): Promise<PublishResponse> {
    return this.call(isBatch ? 'publishBatch' : 'publish', { headers, rawHeaders: [], bodyInMemory: body });
  }

  /** @param url has `topic` and `id` in its query */
  cancel(url: string): Promise<PublishResponse> {
    return this.call('cancel', { url, headers: {} });
  }

  private call(route: 'publish' | 'publishBatch' | 'cancel', request: object): Promise<PublishResponse> {
    return new Promise((resolve, reject) => {
      const response = new ResponseInMemory(resolve);
      this.controller[route](request as unknown as IncomingMessage, response as unknown as ServerResponse).catch(
        reject,
      );
    });
  }
}

/** Reads bodies that are already in memory. */
class BodiesInMemory extends PublishBodyReader {
  override bodyOf<Received extends ReceivedBody>(
    request: IncomingMessage,
    response: ServerResponse,
    { maxBytes, setting, receive }: BodyRule<Received>,
  ): Promise<RequestBody<Received> | undefined> {
    const { bodyInMemory: bytes } = request as unknown as { readonly bodyInMemory: Buffer };
    if (bytes.length <= maxBytes) {
      const received = receive(request, bytes.length);
      received.append(bytes);
      received.end();
      return Promise.resolve({ received, release: () => undefined });
    }
    respond(
      response,
      rejectionResponse({ status: 413, reason: `the body is larger than ${setting}, which is ${maxBytes}` }),
    );
    return Promise.resolve(undefined);
  }
}

/** Captures the controller's response. */
class ResponseInMemory {
  headersSent = false;
  readonly writableEnded = false;
  readonly destroyed = false;
  private status = 0;
  private headers: PublishResponse['headers'] = {};

  constructor(private readonly resolve: (response: PublishResponse) => void) {}

  writeHead(status: number, headers: OutgoingHttpHeaders): this {
    this.headersSent = true;
    this.status = status;
    this.headers = Object.fromEntries(
      Object.entries(headers).map(([name, value]) => [
        name,
        typeof value === 'number' ? String(value) : (value as string | undefined),
      ]),
    );
    return this;
  }

  end(body: string): void {
    this.resolve({ status: this.status, headers: this.headers, body: Buffer.from(body) });
  }
}
