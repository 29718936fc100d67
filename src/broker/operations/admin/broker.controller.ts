import { Controller, Get, Post, Res, VERSION_NEUTRAL } from '@nestjs/common';
import {
  type Overview,
  type OverviewProblem,
  pageByName,
  type Session,
  type TrimResult,
} from '../../../foundation/admin-api/index.js';
import type { PlatformResponse } from '../../../foundation/common/http/index.js';
import { errorMessage } from '../../../foundation/core/index.js';
import { AdminController } from './admin.controller.js';
import { ADMIN_PATH } from './admin.services.js';
import { HISTORY_QUERY, NOTHING, PAGE_QUERY } from './requests.js';

/** The routes about the broker as a whole. */
@Controller({ path: ADMIN_PATH, version: VERSION_NEUTRAL })
export class BrokerController extends AdminController {
  @Get('session')
  session(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'any', async ({ caller: { name, scopes } }): Promise<Session> => ({
      actor: name,
      scopes,
      isAuthenticated: this.endpoint.isAuthenticated,
      tabToken: await this.endpoint.tabTokenFor(response),
      usesListeners: this.services.usesListeners || undefined,
      ...(await this.endpoint.guest?.session()),
    }));
  }

  @Get('overview')
  overview(@Res() response: PlatformResponse): Promise<void> {
    const { overview, schedules, handlers, queueAttention } = this.services;
    return this.endpoint.json(response, 'read', async (): Promise<Overview> => {
      const { endpoint } = this;
      const topicsProblem = endpoint.guest?.topicsProblem;
      const { problems, attention } = await queueAttention.get();
      if (topicsProblem === undefined) await schedules.refreshStatus();
      const found =
        topicsProblem === undefined
          ? await overview.get(
              [...schedules.problems(), ...(await handlers.problems()), ...problems],
              schedules.runningMethods(),
              await endpoint.guest?.toleratesLowSpace(),
            )
          : withoutTopics(topicsProblem, problems);
      const completed = found.problems.map(({ message, advice, ...rest }) => {
        return { ...rest, message: endpoint.suggest(message), advice: advice && endpoint.suggest(advice) };
      });
      return { ...found, problems: completed, queues: attention };
    });
  }

  @Get('handlers')
  handlers(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'read', () => this.services.handlers.list());
  }

  @Get('history')
  history(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'read', (exchange) => this.services.history.get(exchange.query(HISTORY_QUERY)));
  }

  @Get('nodes')
  nodes(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'read', async (exchange) =>
      pageByName(await this.services.nodes.all(), ({ id }) => id, exchange.query(PAGE_QUERY)),
    );
  }

  @Get('audit')
  audit(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'admin', (exchange) => this.services.audit.list(exchange.query(PAGE_QUERY)));
  }

  @Post('retention/run')
  runRetention(@Res() response: PlatformResponse): Promise<void> {
    return this.endpoint.json(response, 'admin', async (exchange) => {
      await exchange.body(NOTHING);
      return exchange.audited({ act: 'retention.run', target: '', freesDisk: true }, async (): Promise<TrimResult> => {
        const ofTopics = await this.services.retention.run();
        try {
          return { ...ofTopics, jobs: await this.services.brokerQueues.removeExpired() };
        } catch (error) {
          // An error response would hide what the topics have lost.
          return { ...ofTopics, jobsProblem: errorMessage(error) };
        }
      });
    });
  }
}

/** Silence would say that the topics have no problem. */
function withoutTopics(reason: string, others: readonly OverviewProblem[]): Overview {
  const message = `The topics, listeners and dead letters could not be checked: ${reason}`;
  const problems: OverviewProblem[] = [{ kind: 'topics-unknown', severity: 'error', message }, ...others];
  const totals = { topics: 0, messages: 0, bytes: 0, published: 0, delivered: 0, lag: 0, deadLettersOpen: 0 };
  return { at: Date.now(), problems, ...totals, oldestAgeMs: 0, disk: null, dispatchers: [] };
}
