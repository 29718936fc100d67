import { Inject, Injectable, Optional } from '@nestjs/common';
import { type BodyBuffer, BodyReader, intoBuffer, JSON_TYPE } from '../common/http/index.js';
import { CONSUMER_SETTINGS, type ConsumerSettings } from './consumer.options.js';

/** Same as the broker's default for pending publishes. */
const PENDING_BYTES = 64 * 1024 * 1024;
/** The byte budget always fits this many maximum-size bodies. */
const LARGEST_BODIES = 4;

/** Reads delivery bodies. Queued bodies are limited by bytes and count, independently of `concurrency`. */
@Injectable()
export class DeliveryBodyReader extends BodyReader<BodyBuffer> {
  /** @param owner the receiver of the options, for error responses */
  constructor(
    @Inject(CONSUMER_SETTINGS) { maxBodyBytes }: ConsumerSettings,
    @Optional() owner: string = 'ConsumerModule',
  ) {
    const rule = {
      mediaTypes: [JSON_TYPE],
      maxBytes: maxBodyBytes,
      setting: `the option maxBodyBytes of ${owner}`,
      receive: intoBuffer,
    };
    super({
      single: rule,
      batch: rule,
      pendingMaxBytes: Math.max(PENDING_BYTES, LARGEST_BODIES * maxBodyBytes),
      labels: { one: 'delivery', many: 'deliveries', place: 'the consumer', module: owner },
    });
  }
}
