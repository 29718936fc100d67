import { Store } from './store.js';

export type Theme = 'light' | 'dark';

const KEY = 'mmmq-theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');

function preferred(): Theme {
  try {
    const chosen = localStorage.getItem(KEY);
    if (chosen === 'light' || chosen === 'dark') return chosen;
  } catch {
    // The browser blocks storage.
  }
  return prefersDark.matches ? 'dark' : 'light';
}

export const theme = new Store(preferred());

function apply(value: Theme): void {
  document.documentElement.dataset['theme'] = value;
  theme.set(value);
}

apply(theme.value);
prefersDark.addEventListener('change', () => apply(preferred()));

export function toggleTheme(): void {
  apply(theme.value === 'dark' ? 'light' : 'dark');
  try {
    localStorage.setItem(KEY, theme.value);
  } catch {
    // The choice lasts until the page is reloaded.
  }
}
