import type { ComponentChildren, VNode } from 'preact';
import { visible } from '../format/visible.js';
import { Icon } from './icon.js';

export function Notice(props: {
  readonly kind: 'ok' | 'warning' | 'error';
  readonly children: ComponentChildren;
}): VNode {
  const { kind, children } = props;
  return (
    <div class={`notice ${kind}`} role={kind === 'error' ? 'alert' : undefined}>
      <Icon name={kind} />
      <p>{typeof children === 'string' ? visible(children) : children}</p>
    </div>
  );
}
