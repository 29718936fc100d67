import { describe, expect, it } from '@jest/globals';
import { until } from '../support/until.js';
import type { Stage } from './stage.js';

export function describeJourney(stage: Stage): void {
  const problem = (title: string, dispatcher: string) =>
    stage.tab.page.getByRole('main').getByRole('link', { name: title }).filter({ hasText: dispatcher });

  async function openOverview(): Promise<void> {
    await stage.tab.go('#/');
    await stage.tab.heading('Needs attention').waitFor();
    const showAll = stage.tab.page.getByRole('button', { name: 'Show all' });
    if (await showAll.isVisible()) await showAll.click();
  }

  describe('a new operator, starting from the overview', () => {
    it('finds the stuck consumer, reads why it fails, and retries after the fix', async () => {
      const { tab, busy } = stage;
      await openOverview();
      await problem('Stuck consumer', 'shipping').click();
      await tab.heading("Consumer's response: HTTP 503").waitFor();
      await tab.sees('the carrier API is down');
      await tab.sees(/^in (\d+ min|1 h)/);

      busy.faults.delete('shipping');
      await tab.button('Retry now').click();
      await tab.heading('Last error').waitFor({ state: 'detached' });
      await until(() => busy.acceptedBy('shipping').length === 5);
    });

    it('reads why messages were rejected, and redrives one, a selection, and all that match', async () => {
      const { tab, busy } = stage;
      const { page } = tab;
      const redriven = async (count: number): Promise<string[]> => {
        await until(() => busy.acceptedBy('billing').length >= count);
        await tab.sees(new RegExp(`^${7 - count} open$`));
        return busy
          .acceptedBy('billing')
          .map((message) => message.replace('order.paid@', ''))
          .sort();
      };
      await openOverview();
      await problem('Dead letters', 'billing').click();
      await page.getByRole('link', { name: 'order.paid@5' }).click();
      await tab.sees('no such customer', tab.dialog.getByRole('group', { name: "Consumer's response" }));
      await tab.sees('order.paid-5', tab.dialog.getByRole('group', { name: 'Message' }));
      await page.keyboard.press('Escape');

      busy.faults.delete('billing');
      await tab.button('Redrive', tab.row('order.paid@0')).click();
      expect(await redriven(1)).toEqual(['0']);

      await page.getByLabel('Select dead letter 1').check();
      await page.getByLabel('Select dead letter 6').check();
      await tab.button('Redrive selected').click();
      await tab.confirm('Redrive 2 dead letters');
      expect(await redriven(3)).toEqual(['0', '1', '6']);

      await page.getByLabel('Reason').selectOption('no such customer (2 open)');
      await page.getByLabel('Topic', { exact: true }).fill('order.paid');
      await page.getByLabel('Failed since').fill('2020-01-01T00:00');
      await tab.button('Filter').click();
      await tab.button('Redrive all that match').click();
      await tab.confirm('Redrive 2 dead letters');
      expect(await redriven(5)).toEqual(['0', '1', '4', '5', '6']);

      await page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: 'Dead letters' }).click();
      await tab.button('Redrive', tab.row('card declined')).click();
      await tab.confirm('Redrive 2 dead letters');
      await tab.heading('billing 2 open').waitFor({ state: 'detached' });
      await until(() => busy.acceptedBy('billing').length === 7);
    });
  });
}
