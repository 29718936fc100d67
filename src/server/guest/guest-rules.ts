import type { IncomingMessage } from 'node:http';
import type { AuditService } from '../../broker/management/index.js';
import { ADMIN_PATH, type GuestAccess } from '../../broker/operations/admin/index.js';
import { ErrorCode, errorMessage, MmmqError, OperationError } from '../../foundation/core/index.js';
import type { GuestStores } from './guest-stores.js';
import type { LateEngine } from './late-engine.js';

type Audit = Pick<AuditService, 'record'>;

export interface GuestListener {
  /** Gets each action before it runs. */
  readonly onAction: (act: string, target: string) => void;
  readonly suggest: (text: string) => string;
}

/** Keeps the job queues usable while the topics are not, and refuses what cannot be stored. */
export class GuestRules implements GuestAccess {
  topicsProblem: string | undefined;

  constructor(
    private readonly stores: GuestStores,
    private readonly engine: LateEngine,
    private readonly listener: GuestListener,
  ) {}

  async toleratesLowSpace(): Promise<boolean> {
    return !this.engine.isConnected && (await this.stores.isReserveUsed?.()) === false;
  }

  async session(): ReturnType<GuestAccess['session']> {
    const hasNoTopics = this.topicsProblem === undefined && this.engine.isEmpty;
    const hasOnlyQueues = hasNoTopics && (await this.stores.hasQueues().catch(() => false));
    return { hasOnlyQueues, readOnlyReason: this.stores.readOnlyReason };
  }

  async admit({ method, url = '' }: IncomingMessage, refresh: () => Promise<void>): Promise<void> {
    const [route] = url.slice(`/${ADMIN_PATH}/`.length).split(/[/?]/);
    const isRead = method === 'GET' || method === 'HEAD' || route === 'search';
    if (!isRead) this.assertWritable();
    if (route === 'session') return;
    // An action on jobs needs the topics only for the audit log.
    if (route === 'queues' && (isRead || this.topicsProblem !== undefined)) return;
    await this.lookAtTopics(refresh);
    if (this.topicsProblem !== undefined && route !== 'queues' && route !== 'overview' && route !== 'search')
      throw new MmmqError(ErrorCode.IO, `the topics cannot be read: ${this.topicsProblem}`);
  }

  /** @throws {OperationError} 403 */
  assertWritable(): void {
    const reason = this.stores.readOnlyReason;
    if (reason === undefined) return;
    throw new OperationError(403, `nothing can be changed here, because ${reason}; connect as the application's user`);
  }

  /** Never rejects. It sets {@link topicsProblem}. */
  async lookAtTopics(refresh?: () => Promise<void>): Promise<void> {
    try {
      await this.engine.connect();
      await refresh?.();
      this.topicsProblem = undefined;
    } catch (error) {
      this.topicsProblem = this.suggest(errorMessage(error));
    }
  }

  /** The audit log is stored with the topics. */
  audit(log: Audit): Audit {
    return {
      record: (action, run, freesDisk) => {
        this.listener.onAction(action.act, action.target);
        return this.engine.isConnected && this.topicsProblem === undefined ? log.record(action, run, freesDisk) : run();
      },
    };
  }

  suggest(text: string): string {
    return this.listener.suggest(text);
  }
}
