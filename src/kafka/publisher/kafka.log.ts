import type { LoggerService } from '@nestjs/common';
import type { SendFailure } from '../producer/index.js';
import { DriftRule, KafkaTopologyError, remedyOf, type TopologyChange } from '../topology/index.js';
import type { GenerationReason } from './kafka-publisher.observer.js';

/**
 * Logs publisher state. Record failures are logged once, by the caller. Never logs secrets, payloads or
 * keys. Failures are logged by class only, because library messages may quote the data sent.
 */
export class KafkaLog {
  constructor(private readonly logger: LoggerService) {}

  topology({ isReady, unattested, recreated }: TopologyChange): void {
    for (const destination of recreated)
      this.logger.warn(
        `the topic of destination ${destination} was deleted and recreated; its earlier records are lost`,
      );
    if (unattested.length === 0) {
      if (isReady) this.logger.log('Kafka is ready: all topics match their destinations');
      return;
    }
    const details = unattested.flatMap(({ destination, verdict }) =>
      verdict.kind === 'ATTESTED'
        ? []
        : verdict.drifts.map(
            (drift) =>
              `${destination.logicalDestinationId}: ${drift.rule}, expected ${drift.expected}, ` +
              `observed ${drift.observed}${remedyOf(drift)}`,
          ),
    );
    const isUnreachable = unattested.every(
      ({ verdict }) =>
        verdict.kind !== 'ATTESTED' && verdict.drifts.every(({ rule }) => rule === DriftRule.UNREACHABLE),
    );
    const problem = isUnreachable ? 'Kafka is unreachable' : 'Kafka does not match the configured destinations';
    const runbooks = isUnreachable
      ? 'runbook producer-unavailable-or-unauthorized'
      : 'runbooks producer-unavailable-or-unauthorized and topic-policy-or-partition-change';
    const state = isReady ? 'events are still published to ready topics' : 'publishing is paused until this is fixed';
    this.logger.warn(
      `${problem}; checks continue, and ${state}. ${[...new Set(details)].join('; ')}. See the ${runbooks}`,
    );
  }

  provisioningExpiring(expiresAt: string): void {
    this.logger.warn(
      `the Kafka provisioning evidence expires on ${expiresAt}; renew it before then, or publishing stops; ` +
        'see the runbook topic-policy-or-partition-change',
    );
  }

  /** The only error logged for a fatal producer failure. */
  generationEnded({ failureClass, stage }: SendFailure): void {
    this.logger.error(
      `the Kafka producer stopped after a fatal error (${failureClass} at ${stage}); publishing is paused until a ` +
        'new one is attested; see the runbook producer-unavailable-or-unauthorized',
    );
  }

  unqualifiedClient(version: string): void {
    this.logger.warn(
      `@platformatic/kafka ${version} is not qualified and runs only because of acceptedClientVersion; ` +
        'the delivery guarantees were not tested with it',
    );
  }

  notRenewed(error: unknown): void {
    this.logger.warn(`cannot start a new Kafka producer yet; retrying: ${safeMessageOf(error)}`);
  }

  renewalFailed(error: unknown): void {
    this.logger.error(`internal error while replacing the Kafka producer: ${safeMessageOf(error)}`);
  }

  misroutedLate(logicalDestinationId: string): void {
    this.logger.error(
      `a late acknowledgement for destination ${logicalDestinationId} does not match its binding; ` +
        'publishing has stopped: check the binding and the brokers, then restart',
    );
  }

  activated(number: number, reason: GenerationReason): void {
    this.logger.log(`Kafka producer generation ${number} is active (${reason})`);
  }

  secretsProblem(error: unknown, isOutdated: boolean): void {
    if (isOutdated) {
      this.logger.error(
        'the Kafka secrets have been unreadable or unusable for longer than secretMaxAgeMs; publishing is paused ' +
          `until they work: ${safeMessageOf(error)}; see the runbook shutdown-deploy-and-secret-rotation`,
      );
      return;
    }
    this.logger.warn(
      `cannot read or use the Kafka secrets; keeping the current ones and retrying: ${safeMessageOf(error)}; ` +
        'see the runbook shutdown-deploy-and-secret-rotation',
    );
  }

  expiring(notAfter: Date): void {
    this.logger.warn(
      `a Kafka CA or client certificate expires on ${notAfter.toISOString()}; replace it before then; ` +
        'see the runbook shutdown-deploy-and-secret-rotation',
    );
  }
}

/** Only this package's messages are safe to log: they contain just references, rules and topics. */
function safeMessageOf(error: unknown): string {
  if (error instanceof KafkaTopologyError)
    return error.refused
      .flatMap(({ verdict }) => (verdict.kind === 'ATTESTED' ? [] : verdict.drifts.map(({ rule }) => rule)))
      .filter((rule, index, all) => all.indexOf(rule) === index)
      .join(', ');
  if (typeof error === 'object' && error !== null && 'code' in error && typeof error.code === 'string')
    return error.code.startsWith('MMMQ_') && error instanceof Error ? error.message : error.code;
  return error instanceof Error ? error.name : 'unknown';
}
