import { describe, expect, it } from '@jest/globals';
import { TOKENS } from './busy-broker.js';
import { ConsoleTab } from './console-tab.js';
import type { Stage } from './stage.js';

export function describeAccess(stage: Stage): void {
  describe('signing in', () => {
    it('explains a refused token, keeps the address, and stores the token nowhere', async () => {
      const tab = await ConsoleTab.open(stage.browser, stage.busy.broker.origin);
      const { page } = tab;
      await page.evaluate('location.hash = "#/dispatchers/shipping"');
      await tab.signIn('wrong');
      await tab.sees('does not accept this token');
      await tab.audit('sign-in');
      await tab.signIn(TOKENS.producer);
      await tab.sees('lacks the read scope');
      await tab.signIn('tökén ✓');
      await tab.sees('does not accept this token');
      await tab.signIn(` ${TOKENS.admin} `);
      await tab.heading('shipping').waitFor();

      const kept = await page.evaluate(
        'JSON.stringify([localStorage, sessionStorage, document.cookie, location.href])',
      );
      expect(kept + (await page.content())).not.toContain(TOKENS.admin);
      await tab.button('Sign out').click();
      await tab.signIn(TOKENS.admin);
      await tab.heading('shipping').waitFor();
      await page.reload();
      await tab.heading('Sign in').waitFor();
      expect(tab.takeProblems(/status of 401/)).toEqual([]);
      await page.close();
    });

    it('disables every action for a token that may only read', async () => {
      const tab = await ConsoleTab.open(stage.browser, stage.busy.broker.origin, TOKENS.reader);
      const screens = [
        ['#/dispatchers/shipping', 'Skip'],
        ['#/dispatchers', 'Add dispatcher'],
        ['#/topics/order.paid', 'Purge'],
        ['#/activity', 'Cancel'],
        ['#/dead-letters/billing', 'Redrive all'],
      ] as const;
      for (const [hash, action] of screens) {
        await tab.go(hash);
        await tab.button(action).waitFor();
        const enabled = tab.page.getByRole('main').getByRole('button', { disabled: false, name: /^(?!Copy|Filter)/ });
        expect(await enabled.allTextContents()).toEqual([]);
      }
      await tab.button('Redrive').first().click({ force: true });
      await tab.sawToast('Your token lacks the operate scope.');
      await tab.go('#/activity/audit');
      await tab.sees('The audit log needs the admin scope');
      expect(tab.takeProblems()).toEqual([]);
      await tab.page.close();
    });
  });

  describe('a broker that goes away', () => {
    it('is reported over the last data, until it is back', async () => {
      const { empty, emptyTab: tab } = stage;
      await tab.go('#/topics');
      await tab.sees('No topics yet');
      await empty.kill();
      await tab.sees('Cannot reach the broker.');
      await tab.sees('No topics yet');
      await tab.audit('unreachable');
      await empty.start();
      await empty.publishMany('back', 1);
      await tab.row('back').waitFor();
      await tab.page.getByRole('alert').waitFor({ state: 'detached' });
      expect(tab.takeProblems(/net::ERR_/)).toEqual([]);
    });
  });
}
