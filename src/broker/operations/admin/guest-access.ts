import type { IncomingMessage } from 'node:http';
import type { Session } from '../../../foundation/admin-api/index.js';
import type { AuditService } from '../../management/index.js';

/** The Nest token of the optional {@link GuestAccess}. */
export const GUEST_ACCESS = Symbol('mmmq.guest-access');

/** What differs when a tool such as `mmmq console` serves the admin API on an application's data. */
export interface GuestAccess {
  /** Why the topics could not be read for the last request. */
  readonly topicsProblem: string | undefined;
  /** Whether the store is a directory with only jobs, and no full disk has made it use its reserve. */
  toleratesLowSpace(): Promise<boolean>;
  session(): Promise<Pick<Session, 'hasOnlyQueues' | 'readOnlyReason'>>;
  /**
   * Runs before each authorized request.
   * @param refresh brings the broker up to date with its engine
   * @throws {OperationError} 403 for an action that cannot be stored
   * @throws {MmmqError} IO for topics that cannot be read
   */
  admit(request: IncomingMessage, refresh: () => Promise<void>): Promise<void>;
  /** What records the actions. */
  audit(log: Pick<AuditService, 'record'>): Pick<AuditService, 'record'>;
  /** Adds the tool's target to each command that the text suggests. */
  suggest(text: string): string;
}
