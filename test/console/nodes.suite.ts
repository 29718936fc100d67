import { describe, expect, it } from '@jest/globals';
import { MemoryCluster } from '../support/memory-cluster.js';
import { ConsoleTab } from './console-tab.js';
import type { Stage } from './stage.js';

export function describeNodes(stage: Stage): void {
  describe('a broker with two nodes', () => {
    const cluster = new MemoryCluster();

    it('shows both, who delivers a topic, and a takeover', async () => {
      const [a, b] = await cluster.startBoth();
      await b.publish();
      const tab = await ConsoleTab.open(stage.browser, b.url);
      try {
        const nodes = tab.page.getByRole('group', { name: 'Nodes' }).getByRole('row');
        await nodes.filter({ hasText: /node-1.*billing: 1.*jobs/ }).waitFor();
        await nodes.filter({ hasText: 'node-2' }).waitFor();
        await tab.audit('nodes');
        await tab.go('#/dispatchers/billing');
        const topics = tab.page.getByRole('group', { name: 'Topics' }).getByRole('row');
        await topics.filter({ hasText: /order\.a.*node-1/ }).waitFor();
        await a.close();
        await topics.filter({ hasText: /order\.a.*node-2/ }).waitFor();
        expect(tab.takeProblems()).toEqual([]);
      } finally {
        await tab.page.close();
      }
    });
  });
}
