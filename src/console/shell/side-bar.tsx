import type { VNode } from 'preact';
import type { Overview } from '../../admin-api/index.js';
import { short } from '../format/numbers.js';
import { useRoute } from '../state/route.js';
import { Icon } from '../ui/icon.js';
import { Brand } from './brand.js';
import { SECTIONS } from './sections.js';

/** On a phone it is a tab bar at the bottom. */
export function SideBar({
  overview,
  onSkip,
}: {
  readonly overview: Overview | undefined;
  readonly onSkip: () => void;
}): VNode {
  const current = useRoute().screen;
  const alerts: Record<string, readonly [number, string]> = {
    dispatchers: [overview?.dispatchers.filter(({ stuckTopics }) => stuckTopics > 0).length ?? 0, 'retrying'],
    'dead-letters': [overview?.deadLettersOpen ?? 0, 'open'],
  };
  return (
    <nav class="side-bar" aria-label="Main">
      <button type="button" class="button skip" onClick={onSkip}>
        Skip to content
      </button>
      <Brand />
      <ul>
        {SECTIONS.map(({ screen, title, icon }) => {
          const [amount, meaning] = alerts[screen] ?? [0];
          return (
            <li key={screen}>
              <a href={`#/${screen}`} aria-current={screen === current ? 'page' : undefined}>
                <Icon name={icon} />
                <span>{title}</span>
                {amount > 0 && (
                  <span class={`tally ${meaning}`}>
                    {short(amount)}
                    <span class="hidden"> {meaning}</span>
                  </span>
                )}
              </a>
            </li>
          );
        })}
      </ul>
    </nav>
  );
}
