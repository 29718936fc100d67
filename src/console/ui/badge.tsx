import type { ComponentChildren, VNode } from 'preact';

export type Tone = 'good' | 'warning' | 'danger' | 'accent' | 'neutral';

export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}
