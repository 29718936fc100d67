import type { ReceivedMessage } from '../support/test-consumer.js';
import { DISPATCHERS } from './cluster-node.js';

/** What a node promised in an ACK. A delayed message has a time and no offset. */
export interface Acknowledged {
  readonly id: string;
  readonly topic: string;
  readonly offset?: number | undefined;
  readonly deliverAt?: number | undefined;
}

export interface Delivery {
  readonly dispatcher: string;
  readonly node: number;
  readonly topic: string;
  readonly offset: number;
  readonly id: string;
  readonly key: string | undefined;
  readonly atMs: number;
}

/** Everything that the publishers were told and the consumer received, and the promises that it must keep. */
export class History {
  readonly acknowledged: Acknowledged[] = [];
  readonly deliveries: Delivery[] = [];
  /** Responses that no fault explains. */
  readonly surprises: string[] = [];

  received({ url, topic, offset, headers, body }: ReceivedMessage): Delivery {
    const { id, key } = JSON.parse(body) as { id: string; key?: string };
    const [dispatcher, node] = [String(headers['mmmq-dispatcher']), Number(url.split('/')[1])];
    const delivery = { dispatcher, node, topic, offset, id, key, atMs: Date.now() };
    this.deliveries.push(delivery);
    return delivery;
  }

  /** The acknowledged ids that a dispatcher has not delivered yet. */
  get missing(): string[] {
    const delivered = new Set(this.deliveries.map(({ dispatcher, id }) => `${dispatcher} ${id}`));
    return this.acknowledged
      .flatMap(({ id }) => DISPATCHERS.map((dispatcher) => `${dispatcher} ${id}`))
      .filter((each) => !delivered.has(each));
  }

  /** A tick's id has its due time, so a tick that was published twice is an id under two offsets. */
  get violations(): string[] {
    return [...this.surprises, ...this.misplaced(), ...this.outOfOrder(), ...this.early()].slice(0, 20);
  }

  private *misplaced(): Generator<string> {
    const places = new Map<string, string>();
    const ids = new Map<string, string>();
    for (const { id, topic, offset } of [...this.acknowledged, ...this.deliveries]) {
      if (offset === undefined) continue;
      const place = `${topic}@${offset}`;
      if ((places.get(id) ?? place) !== place) yield `${id} is at ${places.get(id)} and at ${place}`;
      if ((ids.get(place) ?? id) !== id) yield `${place} is ${ids.get(place)} and ${id}`;
      places.set(id, place);
      ids.set(place, id);
    }
  }

  private *outOfOrder(): Generator<string> {
    const seen = new Set<string>();
    const latest = new Map<string, number>();
    for (const { dispatcher, topic, offset, key } of this.deliveries) {
      const delivery = `${dispatcher} ${topic}@${offset}`;
      if (seen.has(delivery) || (dispatcher === 'by-key' && key === undefined)) continue;
      seen.add(delivery);
      const lane = `${dispatcher} ${topic} ${dispatcher === 'by-key' ? key : ''}`;
      if (offset < (latest.get(lane) ?? 0)) yield `${delivery} first came after offset ${latest.get(lane)}`;
      latest.set(lane, offset);
    }
  }

  private *early(): Generator<string> {
    const dueAt = new Map(this.acknowledged.map(({ id, deliverAt }) => [id, deliverAt]));
    for (const { id, topic, atMs } of this.deliveries) {
      const dueMs = topic === 'tick' ? dueTimeOf(id) : (dueAt.get(id) ?? 0);
      if (!(atMs >= dueMs)) yield `${id} came ${dueMs - atMs} ms early`;
    }
  }
}

function dueTimeOf(tickId: string): number {
  return Date.parse(tickId.slice('cron:tick:'.length));
}
