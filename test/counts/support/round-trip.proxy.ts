import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** Types of the server's messages in PostgreSQL's wire protocol. */
const READY_FOR_QUERY = 'Z'.charCodeAt(0);
const NOTIFICATION = 'A'.charCodeAt(0);
const PARSE_COMPLETE = '1'.charCodeAt(0);
const BACKEND_KEY = 'K'.charCodeAt(0);
/** The type, and a length that counts itself but not the type. */
const HEADER_BYTES = 5;
const INVENTED_PROCESS_ID = -7;
/** A node listens only if a notification on such a channel arrives. */
const TRIAL_CHANNEL = 'mmmq_trial_';

/**
 * Counts the round trips to a PostgreSQL server, on connections without TLS. Each ends with one ReadyForQuery message,
 * however many statements it has. Like the proxy of Neon's direct host, it announces a process id of its own making.
 *
 * Notifications are dropped. The only client would be notified of its own writes, and whether it then checks for new
 * entries depends on whether the notification overtakes the write's response.
 */
export class RoundTripProxy {
  roundTrips = 0;
  parsedStatements = 0;
  private readonly server = createServer({ noDelay: true }, (client) => this.join(client));
  private readonly sockets = new Set<Socket>();

  private constructor(private readonly target: URL) {}

  static async before(databaseUrl: string): Promise<RoundTripProxy> {
    const proxy = new RoundTripProxy(new URL(databaseUrl));
    await once(proxy.server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get url(): string {
    const { port } = this.server.address() as AddressInfo;
    return Object.assign(new URL(this.target), { hostname: '127.0.0.1', port }).href;
  }

  async stop(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    await once(this.server.close(), 'close');
  }

  private join(client: Socket): void {
    const database = connect({ host: this.target.hostname, port: Number(this.target.port || 5432), noDelay: true });
    for (const socket of [client, database]) {
      this.sockets.add(socket);
      socket.on('error', () => undefined).on('close', () => [client, database].map((each) => each.destroy()));
    }
    client.pipe(database);
    let unread = Buffer.alloc(0);
    database.on('data', (chunk: Buffer) => {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= HEADER_BYTES && unread.length > unread.readInt32BE(1)) {
        const message = unread.subarray(0, 1 + unread.readInt32BE(1));
        unread = unread.subarray(message.length);
        if (message[0] === READY_FOR_QUERY) this.roundTrips += 1;
        if (message[0] === PARSE_COMPLETE) this.parsedStatements += 1;
        if (message[0] === BACKEND_KEY) message.writeInt32BE(INVENTED_PROCESS_ID, HEADER_BYTES);
        if (message[0] !== NOTIFICATION || message.includes(TRIAL_CHANNEL)) client.write(message);
      }
    });
  }
}
