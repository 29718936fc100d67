import { hasOnlyQueues } from '../state/session.js';
import { terms } from '../state/terms.js';
import type { IconName } from '../ui/icon.js';

interface Section {
  readonly screen: string;
  readonly title: string;
  readonly icon: IconName;
}

const allSections = (): readonly Section[] => [
  { screen: '', title: 'Overview', icon: 'overview' },
  { screen: 'topics', title: 'Topics', icon: 'topics' },
  { screen: 'messages', title: 'Messages', icon: 'messages' },
  { screen: 'dispatchers', title: terms().pluralTitle, icon: 'dispatchers' },
  { screen: 'dead-letters', title: 'Dead letters', icon: 'deadLetters' },
  { screen: 'scheduled', title: 'Scheduled', icon: 'scheduled' },
  { screen: 'queues', title: 'Queues', icon: 'queues' },
  { screen: 'activity', title: 'Activity', icon: 'activity' },
];

export function hasScreen(screen: string): boolean {
  return !hasOnlyQueues() || ['', 'scheduled', 'queues', 'search'].includes(screen);
}

export function sections(): readonly Section[] {
  return allSections().filter(({ screen }) => hasScreen(screen));
}
