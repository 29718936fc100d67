import type { Socket } from 'node:net';
import { WaitEnd, type WaitSignal } from '../../../common/async/index.js';
import { PING, readFrames, writeFrame } from './frames.js';
import type { QueueServer } from './queue-server.js';

/**
 * Serves the frames of one client, until the socket closes.
 * @param server is first called when a request arrives, so the socket may be paused until there is one
 * @param end aborts when the server begins to close. Nothing is run or sent after that.
 * @param hostKey a client whose ping has this text is in the store's own process
 */
export function serveSocket(
  socket: Socket,
  server: () => QueueServer | undefined,
  end: WaitSignal,
  hostKey?: string,
): void {
  let isLocal = false;
  const open = new Map<number, WaitEnd>();
  const respond = (id: number, text: string): void => {
    // A closing store rejects calls that the next owner will accept.
    if (end.aborted) return;
    writeFrame(socket, id, text);
    // A client that does not read must not fill this process's memory.
    if (socket.writableNeedDrain) socket.pause();
  };
  const handle = async (id: number, request: string): Promise<void> => {
    const signal = new WaitEnd();
    open.set(id, signal);
    const { body } = await (server() as QueueServer).handle(request, { signal, connection: socket, isLocal });
    if (open.delete(id) && !signal.aborted) respond(id, body);
  };
  readFrames(socket, (id, text) => {
    if (id === PING && text === hostKey) isLocal = true;
    if (id === PING) respond(PING, String(process.pid));
    else if (text === '') open.get(id)?.end();
    else if (!end.aborted) handle(id, text).catch(() => socket.destroy());
  });
  socket.on('drain', () => socket.resume());
  socket.once('close', () => {
    for (const signal of open.values()) signal.end();
    if (!end.aborted) server()?.onGone(socket);
  });
  respond(PING, String(process.pid));
}
