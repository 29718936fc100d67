import { hasOnlyQueues } from '../state/session.js';
import type { IconName } from '../ui/icon.js';

const SECTIONS: readonly { readonly screen: string; readonly title: string; readonly icon: IconName }[] = [
  { screen: '', title: 'Overview', icon: 'overview' },
  { screen: 'topics', title: 'Topics', icon: 'topics' },
  { screen: 'messages', title: 'Messages', icon: 'messages' },
  { screen: 'dispatchers', title: 'Dispatchers', icon: 'dispatchers' },
  { screen: 'dead-letters', title: 'Dead letters', icon: 'deadLetters' },
  { screen: 'scheduled', title: 'Scheduled', icon: 'scheduled' },
  { screen: 'queues', title: 'Queues', icon: 'queues' },
  { screen: 'activity', title: 'Activity', icon: 'activity' },
];

export function hasScreen(screen: string): boolean {
  return !hasOnlyQueues() || ['', 'scheduled', 'queues'].includes(screen);
}

export function sections(): typeof SECTIONS {
  return SECTIONS.filter(({ screen }) => hasScreen(screen));
}
