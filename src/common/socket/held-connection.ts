import type { Socket } from 'node:net';
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../async/index.js';
import { HEADER_BYTES, ID_AT, PING, writeFrame } from './frames.js';
import { OPENING, PING_MS } from './owner-link.js';

/** An older client pings only after a second, and its `lockWaitMs` counts until it is greeted. */
const GREET_MS = 25;

/**
 * Keeps a client waiting while the store opens or moves. A client that pings is told so each second. Its requests stay
 * unread, so they take no memory here.
 * @returns a function that ends the wait. The socket's frames then flow, from the first.
 */
export function hold(socket: Socket): () => void {
  const greet = (suffix: string): void => void writeFrame(socket, PING, `${process.pid}${suffix}`);
  const greeting = setTimeout(() => greet(''), GREET_MS).unref();
  let beat: NodeJS.Timeout | undefined;
  const onData = (chunk: Buffer): void => {
    socket.pause().unshift(chunk);
    clearTimeout(greeting);
    if (chunk.length < HEADER_BYTES || chunk.readUInt32BE(ID_AT) !== PING) return;
    greet(OPENING);
    beat = setInterval(() => greet(OPENING), PING_MS).unref();
  };
  socket.once('data', onData);
  return () => {
    clearTimeout(greeting);
    clearInterval(beat);
    socket.off('data', onData).resume();
  };
}
