import type { ComponentChildren, VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { Icon } from './icon.js';

interface ScreenProps {
  readonly title: string;
  readonly summary?: ComponentChildren;
  readonly parent?: { readonly href: string; readonly title: string };
  readonly badge?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly children: ComponentChildren;
}

/** The heading and layout of every screen. */
export function Screen({ title, summary, parent, badge, actions, children }: ScreenProps): VNode {
  useEffect(() => {
    document.title = `${title} · mmmq`;
  }, [title]);
  return (
    <div class="screen">
      <div class="screen-head">
        <div>
          {parent && (
            <a class="crumb" href={parent.href}>
              {parent.title}
              <Icon name="right" />
            </a>
          )}
          <div class="screen-title">
            <h1>{title}</h1>
            {badge}
          </div>
          {summary && <p class="muted">{summary}</p>}
        </div>
        {actions && <div class="actions">{actions}</div>}
      </div>
      {children}
    </div>
  );
}
