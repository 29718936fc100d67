import type { ComponentChildren, VNode } from 'preact';
import { Brand } from './brand.js';

/** A page that stands in for the whole console. */
export function Gate({ title, children }: { readonly title: string; readonly children: ComponentChildren }): VNode {
  return (
    <main class="gate">
      <Brand />
      <div class="card">
        <h1>{title}</h1>
        {children}
      </div>
    </main>
  );
}
