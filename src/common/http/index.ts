export { intoBuffer, type BodyBuffer } from './body-buffer.js';
export { BodyReader, JSON_TYPE, NDJSON_TYPE, tooLarge, type BodyRule } from './body.reader.js';
export { isBodyClaim, useBodyClaim } from './express-body.claim.js';
export { claimFastifyRoute, type FastifyInstance } from './fastify-route.claim.js';
export {
  headersOf,
  respond,
  respondWithoutReading,
  rejectionResponse,
  type HttpAnswer,
  type Rejection,
} from './http-response.js';
export { mediaTypeOf, mediaTypeRejectionOf } from './media-type.js';
export { decoratorsOf, ENHANCER_KEYS, mountedController, type RouteDecoratorOptions } from './mounted-controller.js';
export { onClose } from './on-close.js';
export { MAX_PENDING_HEADER_BYTES, MAX_PENDING_REQUESTS } from './pending-requests.js';
export { requestOf, responseOf, type PlatformRequest, type PlatformResponse, type RequestHead } from './platform.js';
export { BATCH_PATH, RoutePaths } from './route-paths.js';
export { RouteClaim } from './route.claim.js';
export { whenAdapterSet } from './when-adapter-set.js';
