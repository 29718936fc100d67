import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

export interface SeenTokenRequest {
  /** `id:secret`, still form-encoded. */
  readonly client: string;
  readonly form: Readonly<Record<string, string>>;
}

export type TokenReply = readonly [status: number, body: unknown] | 'never';

/** An OAuth token endpoint on 127.0.0.1. */
export class TokenServer {
  readonly requests: SeenTokenRequest[] = [];
  url = '';
  private readonly server: Server;

  private constructor(
    public reply: (request: SeenTokenRequest) => TokenReply,
    tls: { readonly key: string; readonly cert: string } | undefined,
  ) {
    const handle = (request: IncomingMessage, response: ServerResponse): void => void this.handle(request, response);
    this.server = tls === undefined ? createServer(handle) : createTlsServer(tls, handle);
  }

  static async start(
    reply: TokenServer['reply'],
    tls?: { readonly key: string; readonly cert: string },
  ): Promise<TokenServer> {
    const started = new TokenServer(reply, tls);
    await once(started.server.listen(0, '127.0.0.1'), 'listening');
    const { port } = started.server.address() as AddressInfo;
    started.url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}/token`;
    return started;
  }

  async close(): Promise<void> {
    this.server.closeAllConnections();
    await new Promise((resolve) => this.server.close(resolve));
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const client = Buffer.from(request.headers.authorization?.replace('Basic ', '') ?? '', 'base64').toString();
    const seen = { client, form: Object.fromEntries(new URLSearchParams(await text(request))) };
    this.requests.push(seen);
    const reply = this.reply(seen);
    if (reply !== 'never') response.writeHead(reply[0], { location: this.url }).end(JSON.stringify(reply[1]));
  }
}
