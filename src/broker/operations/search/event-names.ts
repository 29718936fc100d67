import type { HandledEvent } from '../../dispatcher/index.js';

/** Whether the text is a part of the handler's event, or an event that its wildcards match. It ignores case. */
export function namesEvent(text: string, { event, delimiter }: HandledEvent): boolean {
  const [wanted, own] = [text.toLowerCase(), event.toLowerCase()];
  if (own.includes(wanted)) return true;
  // Any text would match `*` or `**`, although most are no event.
  if (delimiter === undefined || !wanted.includes(delimiter)) return false;
  const words = wanted.split(delimiter);
  // The numbers of words that the parts so far can match, ascending.
  let ends = [0];
  for (const part of own.split(delimiter)) {
    const [first = Infinity] = ends;
    ends =
      part === '**'
        ? [...words.keys(), words.length].filter((end) => end >= first)
        : ends.filter((end) => part === '*' || part === words[end]).map((end) => end + 1);
  }
  return ends.includes(words.length);
}
