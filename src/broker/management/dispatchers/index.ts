export { DispatchersService } from './dispatchers.service.js';
export { settingsOf as dispatcherSettingsOf } from './dispatcher-request.js';
export { withHiddenValues } from './hidden-values.js';
