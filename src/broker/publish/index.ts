export { messagesControllerAt } from './messages.controller.js';
export { OpenFilesCheck } from './open-files.check.js';
export { PublishBodyReader } from './publish-body.reader.js';
export { publishHeadersOf } from './publish-headers.js';
export { publishPathOf, routePathOf } from './publish-path.js';
export { PublishService } from './publish.service.js';
export { authResponse } from './responses.js';
export { RouteCollisionCheck } from './route-collision.check.js';
