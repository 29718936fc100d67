export { askedOf, type AskedMessage } from './asked-message.js';
export { letterOutcomeOf } from './last-letters.js';
export { OutcomesService } from './outcomes.service.js';
