export {
  corkForTurn,
  HEADER_BYTES,
  LONG_FRAME_BYTES,
  PING,
  PUSHED,
  readFrameBytes,
  readFrames,
  writeFrame,
} from './frames.js';
export { hold } from './held-connection.js';
export { OwnerLink } from './owner-link.js';
