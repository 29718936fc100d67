import type { ComponentChildren, VNode } from 'preact';
import { visible } from '../format/visible.js';

/** Labels with their values. A fact whose value is undefined is left out. */
export function Facts({ items }: { readonly items: readonly (readonly [string, ComponentChildren])[] }): VNode {
  return (
    <dl class="facts">
      {items
        .filter(([, value]) => value !== undefined)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{visible(label)}</dt>
            <dd>{typeof value === 'string' ? visible(value) : value}</dd>
          </div>
        ))}
    </dl>
  );
}
