import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';

const TICK_MS = 250;
const PAGES = ['/', '/tea', '/coffee', '/cart', '/checkout'];
const CITIES = ['Lisbon', 'Osaka', 'Nairobi', 'Quito'];

const pick = (choices: readonly string[]): string | undefined => choices[randomInt(choices.length)];

/** Each topic's share of the traffic, and the content of its messages. */
const EVENTS = [
  { topic: 'page.viewed', weight: 20, content: () => ({ path: pick(PAGES), loadMs: randomInt(40, 900) }) },
  { topic: 'payment.captured', weight: 6, content: (n: number) => ({ payment: n, cents: randomInt(300, 9000) }) },
  { topic: 'shipment.requested', weight: 3, content: (n: number) => ({ parcel: n, city: pick(CITIES) }) },
  { topic: 'user.signed-up', weight: 1, content: (n: number) => ({ user: n, plan: pick(['free', 'plus']) }) },
].flatMap((event) => Array.from({ length: event.weight }, () => event));

/** Publishes the events of an imaginary shop, in waves, until it is stopped. */
export async function generateTraffic(brokerUrl: string, stop: AbortSignal): Promise<never> {
  let published = 0;
  for (let tick = 0; ; tick += 1) {
    // The first batch is large, so that the console has something to show at once.
    const size = tick === 0 ? 900 : Math.round(9 + 4 * Math.sin(tick / 25)) + randomInt(3);
    const messages = Array.from({ length: size }, () => {
      const { topic, content } = EVENTS[published++ % EVENTS.length] as (typeof EVENTS)[number];
      const key = `customer-${randomInt(1, 60)}`;
      return { topic, id: randomUUID(), key, headers: { region: pick(['eu', 'us']) }, content: content(published) };
    });
    const response = await fetch(`${brokerUrl}/messages/batch`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(messages),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`the broker rejected the shop's traffic with ${response.status} ${text}`);
    await setTimeout(TICK_MS, undefined, { signal: stop });
  }
}
