import type { Browser } from 'playwright-core';
import type { BusyBroker } from './busy-broker.js';
import type { ConsoleBroker } from './console-broker.js';
import type { ConsoleTab } from './console-tab.js';

/** What the suites of console.spec.ts share. It is filled before the first test. */
export interface Stage {
  browser: Browser;
  busy: BusyBroker;
  /** Signed in to the busy broker, with every scope. */
  tab: ConsoleTab;
  /** Has no data and needs no token. */
  empty: ConsoleBroker;
  emptyTab: ConsoleTab;
}
