import { describe, expect, it } from '@jest/globals';
import type { Locator } from 'playwright-core';
import { ConsoleTab } from './console-tab.js';
import type { Stage } from './stage.js';

const MAX_TAB_STOPS = 60;

export function describeKeyboard(stage: Stage): void {
  const isFocused = async (target: Locator): Promise<boolean> =>
    (await target.and(stage.tab.page.locator(':focus')).count()) === 1;

  async function tabTo(target: Locator): Promise<void> {
    await target.waitFor();
    for (let stops = 0; !(await isFocused(target)); stops += 1) {
      expect(stops).toBeLessThan(MAX_TAB_STOPS);
      await stage.tab.page.keyboard.press('Tab');
    }
  }

  describe('with only a keyboard', () => {
    it('searches, opens a message, and returns to its row', async () => {
      const { tab } = stage;
      const { page } = tab;
      await tab.go('#/');
      await page.keyboard.press('/');
      await page.keyboard.type('ORDER.');
      await page.getByRole('option', { name: 'order.created', selected: true }).waitFor();
      await page.keyboard.press('ArrowDown');
      await page.getByRole('option', { name: 'Topic', selected: true }).filter({ hasText: 'order.paid' }).waitFor();
      await tab.audit('search');
      await page.keyboard.press('Enter');
      await tab.heading('order.paid').waitFor();
      expect(await isFocused(page.getByRole('main'))).toBe(true);

      await tabTo(page.getByRole('link', { name: 'Browse messages' }));
      await page.keyboard.press('Enter');
      const row = page.getByRole('link', { name: 'Message 5' });
      await tabTo(row);
      await page.keyboard.press('Enter');
      await tab.sees('order.paid-5', tab.dialog);
      await page.keyboard.press('Escape');
      await tab.dialog.waitFor({ state: 'detached' });
      expect(await isFocused(row)).toBe(true);
    });

    it('moves into a form, and back to its button on Escape', async () => {
      const { tab } = stage;
      await tab.go('#/dispatchers');
      await tabTo(tab.button('Add dispatcher'));
      await tab.page.keyboard.press('Space');
      await tab.dialog.waitFor();
      expect(await isFocused(tab.dialog.getByLabel('Name'))).toBe(true);
      await tab.page.keyboard.press('Escape');
      await tab.dialog.waitFor({ state: 'detached' });
      expect(await isFocused(tab.button('Add dispatcher'))).toBe(true);
    });

    it('skips the side bar, and chooses a theme that outlasts a reload', async () => {
      const tab = await ConsoleTab.open(stage.browser, stage.empty.origin);
      const { page } = tab;
      await tab.heading('Overview').waitFor();
      await page.keyboard.press('Tab');
      await page.keyboard.press('Enter');
      await page.locator('main:focus').waitFor();
      await page.keyboard.press('Shift+Tab');
      await page.keyboard.press('Enter');
      await page.locator('html[data-theme=dark]').waitFor();
      await page.reload();
      await tab.button('Use the light theme').waitFor();
      await page.close();
    });
  });
}
