export { DispatchersService } from './dispatchers.service.js';
export { settingsOf as dispatcherSettingsOf } from './dispatcher-request.js';
