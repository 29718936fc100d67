import type { VNode } from 'preact';

const CIRCLE = 'M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0';

/** Strokes on a grid of 24 by 24. */
const PATHS = {
  overview: 'M4 4h6v8H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 16h6v4H4z',
  topics: 'M12 3.5 3.5 8l8.5 4.5L20.5 8zM3.5 12l8.5 4.5 8.5-4.5M3.5 16l8.5 4.5 8.5-4.5',
  messages: 'M5 5h14a2 2 0 0 1 2 2v10a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2V7a2 2 0 0 1 2-2zM3.5 7.5 12 13l8.5-5.5',
  dispatchers: 'M20.5 3.5 3.5 10l7 3.5 3.5 7zM10.5 13.5l10-10',
  deadLetters: 'M3 4.5h18v4H3zM5 8.5v11h14v-11M10 12l4 4M14 12l-4 4',
  scheduled: `${CIRCLE}M12 7v5l3.5 2`,
  queues: 'M3.5 6.5 5 8l3-3M3.5 12.5 5 14l3-3M5.5 18v.1M11.5 6.5h9M11.5 12.5h9M11.5 18h9',
  activity: 'M3 12h4l3-7.5 4 15 3-7.5h4',
  search: 'M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l4.5 4.5',
  error: `${CIRCLE}M12 7.5V13M12 16.4v.1`,
  warning: 'M12 4 2.5 20h19zM12 10v4.5M12 17.3v.1',
  ok: `${CIRCLE}M8 12.3l2.8 2.7L16 9.5`,
  right: 'M9.5 6l6 6-6 6',
  close: 'M6 6l12 12M18 6 6 18',
  plus: 'M12 5v14M5 12h14',
  pause: 'M9 5v14M15 5v14',
  play: 'M7 4.5v15L19 12z',
  retry: 'M19.5 13.5a7.7 7.7 0 1 1-2-6.9L20 9M20 4v5h-5',
  replay: 'M4.5 13.5a7.7 7.7 0 1 0 2-6.9L4 9M4 4v5h5',
  skip: 'M5 5v14l10-7zM19 5v14',
  seek: 'M3 12h6M15 12h6M9 12a3 3 0 1 0 6 0 3 3 0 1 0-6 0',
  edit: 'M4 20l1-4.5L16.5 4 20 7.5 8.5 19zM14 6.5l3.5 3.5',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
  lock: 'M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3',
  signOut: 'M10 4H5v16h5M10 12h10M16 8l4 4-4 4',
  moon: 'M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5z',
  sun: 'M8 12a4 4 0 1 0 8 0 4 4 0 1 0-8 0M12 3v1M12 20v1M3 12h1M20 12h1M5.6 5.6l.7.7M17.7 17.7l.7.7M5.6 18.4l.7-.7M17.7 6.3l.7-.7',
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { readonly name: IconName }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
