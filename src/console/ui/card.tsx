import type { ComponentChildren, VNode } from 'preact';

interface CardProps {
  readonly title?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly tone?: 'danger';
  readonly children: ComponentChildren;
}

export function Card({ title, actions, tone, children }: CardProps): VNode {
  return (
    <section class={`card ${tone ?? ''}`}>
      {title !== undefined && (
        <div class="card-head">
          <h2>{title}</h2>
          {actions && <div class="actions">{actions}</div>}
        </div>
      )}
      {children}
    </section>
  );
}
