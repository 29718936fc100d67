import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';

/** A TCP proxy to a port of 127.0.0.1. While it is cut, bytes and closes wait in it, as in a network partition. */
export class CuttableProxy {
  private readonly server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.join(client));
  private readonly sockets = new Set<Socket>();
  private held: (() => void)[] | undefined;

  private constructor(private readonly targetPort: number) {}

  static async start(targetPort: number): Promise<CuttableProxy> {
    const proxy = new CuttableProxy(targetPort);
    proxy.server.listen(0, '127.0.0.1');
    await once(proxy.server, 'listening');
    return proxy;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  cut(): void {
    this.held ??= [];
  }

  heal(): void {
    const { held = [] } = this;
    this.held = undefined;
    for (const pass of held) pass();
  }

  async stop(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    this.server.close();
    await once(this.server, 'close');
  }

  private join(client: Socket): void {
    const upstream = connect({ port: this.targetPort, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
    this.forward(client, upstream);
    this.forward(upstream, client);
  }

  private forward(from: Socket, to: Socket): void {
    const pass = (action: () => void): void => void (this.held === undefined ? action() : this.held.push(action));
    this.sockets.add(from);
    from.on('error', () => undefined);
    from.on('data', (chunk) => pass(() => to.write(chunk)));
    from.on('end', () => pass(() => to.end()));
    from.on('close', () => {
      this.sockets.delete(from);
      pass(() => to.destroySoon());
    });
  }
}
