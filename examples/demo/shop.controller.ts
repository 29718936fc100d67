import { setTimeout } from 'node:timers/promises';
import { Controller, Headers, HttpCode, Post, ServiceUnavailableException } from '@nestjs/common';

const ACK = { acknowledgement: 'ACK' };
const CYCLE_MS = 120_000;
const OUTAGE_MS = 90_000;

/** The shop's consumers. Three of them have the kinds of trouble that the console is for. */
@Controller()
export class ShopController {
  private readonly startedAt = Date.now();

  @Post('mailer/messages')
  @HttpCode(200)
  mail(): object {
    return ACK;
  }

  /** Rejects some payments, which become dead letters. A redrive succeeds. */
  @Post('billing/messages')
  @HttpCode(200)
  bill(@Headers('mmmq-offset') offset: string, @Headers('mmmq-redrive') redrive?: string): object {
    const reason = Number(offset) % 37 === 5 ? 'card declined' : Number(offset) % 83 === 9 ? 'unknown tax region' : '';
    return reason === '' || redrive !== undefined ? ACK : { acknowledgement: 'NACK', retry: false, reason };
  }

  /** Is down for most of every two minutes, so its dispatcher gets stuck and then catches up. */
  @Post('shipping/messages')
  @HttpCode(200)
  ship(): object {
    if ((Date.now() - this.startedAt) % CYCLE_MS >= OUTAGE_MS) return ACK;
    throw new ServiceUnavailableException('the carrier API did not respond');
  }

  /** Is slow, so it lags when the traffic peaks. */
  @Post('analytics/messages')
  @HttpCode(200)
  analyse(): Promise<object> {
    return setTimeout(25, ACK);
  }
}
