export { intoBuffer, type BodyBuffer, type ReceivedBody } from './body-buffer.js';
export { BodyReader, JSON_TYPE, NDJSON_TYPE, type BodyRule, type RequestBody } from './body.reader.js';
export { respond, respondWithoutReading, rejectionResponse, type HttpAnswer, type Rejection } from './http-response.js';
export { mediaTypeOf } from './media-type.js';
export { onClose } from './on-close.js';
export { MAX_PENDING_HEADER_BYTES, MAX_PENDING_REQUESTS } from './pending-requests.js';
export { requestOf, responseOf, type PlatformRequest, type PlatformResponse } from './platform.js';
export { BATCH_PATH } from './route-paths.js';
export { RouteClaim } from './route.claim.js';
