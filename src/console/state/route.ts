import { Store, useStore } from './store.js';

export type Parameters = Readonly<Record<string, string | number | undefined>>;

/** `#/topics/order.paid?cursor=x` has the screen `topics`, the name `order.paid` and one parameter. */
export interface Route {
  readonly screen: string;
  readonly name: string | undefined;
  readonly query: Readonly<Record<string, string | undefined>>;
}

function currentRoute(): Route {
  const url = new URL(`http://console/${location.hash.replace(/^#\/*/, '')}`);
  // Names of topics and dispatchers contain nothing that a URL encodes.
  const [, screen = '', name] = url.pathname.split('/');
  return { screen, name: name || undefined, query: Object.fromEntries(url.searchParams) };
}

export const route = new Store(currentRoute());
addEventListener('hashchange', () => route.set(currentRoute()));

export function useRoute(): Route {
  return useStore(route);
}

/** Leaves out parameters that are undefined or empty. */
export function withQuery(path: string, parameters: Parameters = {}): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== '');
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return query === '' ? path : `${path}?${query}`;
}

export const links = {
  overview: '#/',
  topics: '#/topics',
  topic: (topic: string): string => `#/topics/${encodeURIComponent(topic)}`,
  messages: (topic?: string, more?: Parameters): string => withQuery('#/messages', { topic, ...more }),
  message: (topic: string, offset: number): string =>
    links.messages(topic, { by: 'offset', value: offset, open: offset }),
  dispatchers: '#/dispatchers',
  dispatcher: (name: string): string => `#/dispatchers/${encodeURIComponent(name)}`,
  deadLetters: (name?: string, more?: Parameters): string =>
    withQuery(name === undefined ? '#/dead-letters' : `#/dead-letters/${encodeURIComponent(name)}`, more),
  deadLetter: (name: string, { offset, state }: { readonly offset: number; readonly state: string }): string =>
    links.deadLetters(name, { state, cursor: offset, open: offset }),
  search: (text: string): string => withQuery('#/search', { text }),
  delayed: (topic?: string, id?: string): string => withQuery('#/scheduled/delayed', { topic, id }),
  schedules: '#/scheduled/schedules',
  jobSchedulers: '#/scheduled/jobs',
  // The name of a queue and the id of a job are any text, even `..`, so they are parameters.
  queues: '#/queues',
  queue: (queue: string, more?: Parameters): string => withQuery('#/queues', { queue, ...more }),
  errors: (queue: string): string => withQuery('#/queues/errors', { queue }),
  groups: (queue: string, group?: string): string => withQuery('#/queues/groups', { queue, group }),
  workers: (queue: string): string => withQuery('#/queues/workers', { queue }),
  schedulers: (queue: string): string => withQuery('#/queues/schedulers', { queue }),
  job: (queue: string, job: string): string => links.queue(queue, { job }),
  activity: '#/activity',
  audit: '#/activity/audit',
};

/** The current address with some parameters changed. */
export function linkWith(changes: Parameters): string {
  const { screen, name, query } = route.value;
  return withQuery(name === undefined ? `#/${screen}` : `#/${screen}/${name}`, { ...query, ...changes });
}

export function go(link: string): void {
  history.pushState(null, '', link);
  route.set(currentRoute());
}

/** Changes parameters without a new history entry, as typing in a filter should. */
export function setQuery(changes: Parameters): void {
  history.replaceState(null, '', linkWith(changes));
  route.set(currentRoute());
}
