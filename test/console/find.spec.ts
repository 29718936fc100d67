import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { type Browser, chromium } from 'playwright-core';
import { operatedStores, STORES } from '../support/operated-application.js';
import { MARKUP, orderShop } from '../support/order-shop.js';
import { ConsoleTab } from './console-tab.js';
import { findChromium } from './find-chromium.mjs';

const newStore = operatedStores();
let browser: Browser;

beforeAll(async () => {
  browser = await chromium.launch({ executablePath: findChromium() });
});
afterAll(() => browser?.close());

it.each(STORES)(
  'tells what happened to an order on %s, after a handler has failed for 150',
  async (kind) => {
    const shop = await orderShop(await newStore(kind), 150);
    const tab = await ConsoleTab.open(browser, shop.url);
    const { page } = tab;
    const box = page.getByRole('combobox', { name: 'Search' });
    // The screens are the same on both stores, and an audit is slow.
    const audit = async (name: string) => (kind === 'PostgreSQL' ? tab.audit(name) : undefined);

    await tab.go('#/messages?topic=handler.mailer&open=149');
    await tab.sees('no mailbox for Order-150', tab.dialog);
    expect(await tab.dialog.locator('.badge').allInnerTexts()).toEqual(['Dead letter']);
    await audit('outcome of the last order');
    await tab.dialog.getByRole('link', { name: 'open' }).click();
    await page.getByRole('heading', { name: /^Dead letter \d+ of mailer$/ }).waitFor();
    await tab.sees('no mailbox for Order-150', tab.dialog);
    await tab.go('#/messages?topic=handler.ledger&open=0');
    for (const text of ['Retrying', 'the ledger is locked']) await tab.sees(text, tab.dialog);

    await tab.go('#/topics');
    await box.fill('order-042');
    await page.getByRole('option', { name: 'Search everything', selected: true }).waitFor();
    await box.press('Enter');
    await tab.sees(/^Found 5 in (\d+) of \1 entries/);
    // The ledger's checkpoint is still at the first order.
    await tab.sees('Handled', tab.row('ledger'));
    await tab.sees('Delayed message', tab.row('reminder.due'));
    await tab.sees(MARKUP, tab.row('the printer is offline'));
    expect(await page.locator('main img').count()).toBe(0);
    await audit('search for an order');
    for (let row = 0; row < 5; row += 1) {
      await page.locator('.row-link').nth(row).click();
      await tab.heading('Search for order-042').waitFor({ state: 'detached' });
      await tab.sees(/Order-042/);
      await page.goBack();
      await tab.sees(/^Found 5 in/);
    }

    await box.fill('order.created');
    await page.getByRole('option', { name: 'mailer Handles order.created' }).waitFor();
    await page.getByRole('option', { name: 'Search everything' }).click();
    await tab.sees('ledger handles order.*');
    await tab.sees('the search stops at 50 results');
    await tab.go('#/search?text=order.created&limit=3');
    await page.getByRole('link', { name: 'Search older' }).waitFor();
    await audit('search for an event');
    await tab.go('#/search?text=order-999');
    await tab.sees('Nothing was found');
    expect(tab.takeProblems()).toEqual([]);
    await page.close();
  },
  180_000,
);
