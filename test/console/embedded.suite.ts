import { type CanActivate, UnauthorizedException } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { describe, expect, it } from '@jest/globals';
import { OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ConsoleTab } from './console-tab.js';
import type { Stage } from './stage.js';

export function describeEmbedded(stage: Stage): void {
  describe('in an application', () => {
    const newDirectory = temporaryDirectories();

    it('works under a prefix on Fastify, and asks for a token when a guard stops admitting the operator', async () => {
      let isAdmitted = true;
      const guard: CanActivate = { canActivate: () => isAdmitted || Promise.reject(new UnauthorizedException()) };
      const { app, url } = await brokerApplication({
        broker: { storage: { rootDir: await newDirectory() } },
        metadata: { imports: [OperationsModule.forRoot({ path: '/mmmq', guards: [guard] })] },
        adapter: new FastifyAdapter({ forceCloseConnections: true }),
        configure: (created) => created.setGlobalPrefix('api'),
      });
      try {
        const tab = await ConsoleTab.open(stage.browser, `${url}/api/mmmq`);
        await tab.sees('No problems.');
        isAdmitted = false;
        await tab.heading('Sign in').waitFor();
        expect(tab.takeProblems(/status of 401/)).toEqual([]);
        await tab.page.close();
      } finally {
        await app.close();
      }
    });

    it('asks for a token when a guard returns false, and sends it to that guard', async () => {
      const guard: CanActivate = {
        canActivate: (context) => context.switchToHttp().getRequest().headers.authorization === 'Bearer own',
      };
      const { app, url } = await brokerApplication({
        broker: { storage: { rootDir: await newDirectory() } },
        metadata: { imports: [OperationsModule.forRoot({ guards: [guard] })] },
        adapter: new FastifyAdapter({ forceCloseConnections: true }),
      });
      try {
        const tab = await ConsoleTab.open(stage.browser, url);
        await tab.page.getByLabel('Token').fill('own');
        await tab.page.keyboard.press('Enter');
        await tab.sees('No problems.');
        expect(tab.takeProblems(/status of 403/)).toEqual([]);
        await tab.page.close();
      } finally {
        await app.close();
      }
    });
  });
}
