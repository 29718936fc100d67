import { topicOf } from '../../harness/messages.js';

/** The size of every message, as JSON. */
export const MESSAGE_BYTES = 256;
/** The topic of all messages. */
export const TOPIC = topicOf(0);

/** The number of keys that keyed messages take turns with. */
export const KEYS = 200;

const DIGITS = 10;
const NUMBER_PREFIX = '"number":"';

/** A JSON document of {@link MESSAGE_BYTES}. */
export interface NumberedMessage {
  readonly topic: string;
  readonly content: {
    readonly customer: string;
    readonly amount: number;
    readonly isPaid: boolean;
    readonly number: string;
    readonly text: string;
  };
}

const TEXT = 'x'.repeat(MESSAGE_BYTES - JSON.stringify(messageWith(0, '')).length);

/**
 * Returns a message identified by a non-negative number. Every client starts from this object, as an application would.
 */
export function numberedObject(number: number): NumberedMessage {
  return messageWith(number, TEXT);
}

export function keyedObject(number: number, key = `key-${number % KEYS}`): NumberedMessage & { readonly key: string } {
  const { topic, content } = numberedObject(number);
  return { topic, content, key };
}

/** Serializes a message, for clients that leave this to the application. */
export function numberedText(number: number): string {
  return JSON.stringify(numberedObject(number));
}

export function numberedBytes(number: number): Buffer {
  return Buffer.from(numberedText(number));
}

/** Extracts the numbers of all messages in a string, in order. */
export function numbersIn(text: string): number[] {
  const numbers: number[] = [];
  for (
    let at = text.indexOf(NUMBER_PREFIX);
    at !== -1;
    at = text.indexOf(NUMBER_PREFIX, at + NUMBER_PREFIX.length + DIGITS)
  ) {
    numbers.push(Number(text.slice(at + NUMBER_PREFIX.length, at + NUMBER_PREFIX.length + DIGITS)));
  }
  return numbers;
}

function messageWith(number: number, text: string): NumberedMessage {
  const digits = String(number).padStart(DIGITS, '0');
  return { topic: TOPIC, content: { customer: 'customer-3', amount: 12.5, isPaid: true, number: digits, text } };
}
