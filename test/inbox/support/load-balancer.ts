import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

/** Spreads requests over its members in turn. It does not notice by itself that a member is gone. */
export class LoadBalancer {
  readonly members = new Set<string>();
  /** Called once, before the next acknowledgement is passed on. */
  beforeNextAck: (() => void) | undefined;
  private readonly server: Server = createServer((incoming, response) => {
    this.forward(incoming, response).catch(() => response.destroy());
  });
  /** The member that each unanswered request went to. */
  private readonly pending = new Map<ServerResponse, string>();
  private requests = 0;

  async listen(): Promise<string> {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** Fails the member's requests, as a timeout would. A real timeout would also fire on a busy machine. */
  giveUpOn(member: string): void {
    this.members.delete(member);
    for (const [response, each] of this.pending) if (each === member) response.destroy();
  }

  async close(): Promise<void> {
    this.server.close().closeAllConnections();
    await once(this.server, 'close');
  }

  /** A request stays open when its client leaves, so a member that thaws still handles it. */
  private async forward(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(incoming);
    const member = [...this.members][this.requests++ % this.members.size];
    if (member === undefined) throw new Error('no member');
    this.pending.set(
      response.once('close', () => this.pending.delete(response)),
      member,
    );
    const outgoing = request(`${member}${incoming.url}`, { method: 'POST', headers: incoming.headers, agent: false });
    const [reply] = (await once(outgoing.on('error', () => undefined).end(body), 'response')) as [IncomingMessage];
    const verdicts = await buffer(reply);
    if (verdicts.includes('"ACK"')) {
      this.beforeNextAck?.();
      this.beforeNextAck = undefined;
    }
    response.writeHead(reply.statusCode ?? 502, { 'content-type': 'application/json' }).end(verdicts);
  }
}
