import { deepStrictEqual } from 'node:assert';
import { afterAll, afterEach, beforeAll } from '@jest/globals';
import { chromium } from 'playwright-core';
import { describeAccess } from './access.suite.js';
import { describeActions } from './actions.suite.js';
import { BusyBroker, TOKENS } from './busy-broker.js';
import { ConsoleBroker } from './console-broker.js';
import { ConsoleTab } from './console-tab.js';
import { describeEmbedded } from './embedded.suite.js';
import { findChromium } from './find-chromium.mjs';
import { describeInsight } from './insight.suite.js';
import { describeJourney } from './journey.suite.js';
import { describeKeyboard } from './keyboard.suite.js';
import { describeMessages } from './messages.suite.js';
import { describeNodes } from './nodes.suite.js';
import { describeScheduled } from './scheduled.suite.js';
import { describeScreens } from './screens.suite.js';
import type { Stage } from './stage.js';

const stage = { busy: new BusyBroker() } as Stage;

beforeAll(async () => {
  stage.empty = await ConsoleBroker.create({});
  stage.browser = await chromium.launch({ executablePath: findChromium() });
  await Promise.all([stage.empty.start(), stage.busy.start()]);
  stage.tab = await ConsoleTab.open(stage.browser, stage.busy.broker.origin, TOKENS.admin);
  stage.emptyTab = await ConsoleTab.open(stage.browser, stage.empty.origin);
});

afterEach(() => {
  deepStrictEqual([...stage.tab.takeProblems(), ...stage.emptyTab.takeProblems()], []);
});

afterAll(async () => {
  await stage.browser?.close();
  await Promise.all([stage.empty?.remove(), stage.busy.stop()]);
});

// The suites that change nothing come first.
describeScreens(stage);
describeKeyboard(stage);
describeAccess(stage);
describeEmbedded(stage);
describeInsight(stage);
describeMessages(stage);
describeActions(stage);
describeJourney(stage);
describeScheduled(stage);
describeNodes(stage);
