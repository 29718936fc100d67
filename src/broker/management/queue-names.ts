/** Asks for the summaries of all queues. */
export const ALL_QUEUES = '';

const DEFAULT_PREFIX = 'bull:';

/** The name in the store. BullMQ allows no colon in a queue's name, so a name with one has its prefix. */
export function storedNameOf(name: string): string {
  return name.includes(':') ? name : DEFAULT_PREFIX + name;
}

export function shownNameOf(stored: string): string {
  const rest = stored.slice(DEFAULT_PREFIX.length);
  return storedNameOf(rest) === stored ? rest : stored;
}
