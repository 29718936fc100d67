import type { VNode } from 'preact';
import type { Tone } from './badge.js';

export function Meter(props: {
  readonly label: string;
  readonly done: number;
  readonly total: number;
  readonly tone: Tone;
}): VNode {
  const { label, done, total, tone } = props;
  const percent = total <= 0 ? 100 : Math.min(Math.max(Math.floor((done / total) * 100), 0), 100);
  return (
    <div class={`meter ${tone}`} role="progressbar" aria-label={label} aria-valuenow={percent}>
      <div style={{ width: `${percent}%` }} />
    </div>
  );
}
