import { constants } from 'node:buffer';
import type { Socket } from 'node:net';

/*
 * A frame is the length of its text (4 bytes), an id (4 bytes) and the text in UTF-8. The client numbers its requests
 * from 1, and a response has the id of its request. An empty text from the client cancels that request.
 * Id 0 is a ping from the client, or the owner's process id, which it sends first and in response to each ping.
 */
export const PING = 0;

const HEADER_BYTES = 8;
/** Below this size, one buffer and one write are cheaper than two. */
const SMALL_BYTES = 64 * 1024;

export function writeFrame(socket: Socket, id: number, text: string): void {
  if (!socket.writable) return;
  const length = Buffer.byteLength(text);
  const isSmall = length < SMALL_BYTES;
  const frame = Buffer.allocUnsafe(HEADER_BYTES + (isSmall ? length : 0));
  frame.writeUInt32BE(length, 0);
  frame.writeUInt32BE(id, 4);
  if (isSmall) frame.write(text, HEADER_BYTES);
  socket.write(frame);
  if (!isSmall) socket.write(text);
}

/** Closes the connection if a frame is longer than any string. */
export function readFrames(socket: Socket, onFrame: (id: number, text: string) => void): void {
  let chunks: Buffer[] = [];
  let [buffered, needed] = [0, HEADER_BYTES];
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    if ((buffered += chunk.length) < needed) return;
    const bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks, buffered);
    let at = 0;
    for (needed = HEADER_BYTES; bytes.length - at >= HEADER_BYTES && !socket.destroyed; needed = HEADER_BYTES) {
      const length = bytes.readUInt32BE(at);
      if (length > constants.MAX_STRING_LENGTH) return void socket.destroy();
      needed = HEADER_BYTES + length;
      if (bytes.length - at < needed) break;
      onFrame(bytes.readUInt32BE(at + 4), bytes.toString('utf8', at + HEADER_BYTES, at + needed));
      at += needed;
    }
    buffered = bytes.length - at;
    chunks = buffered === 0 ? [] : [bytes.subarray(at)];
  });
}
