import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { ONCE, useLoad } from '../api/use-load.js';
import { go } from '../state/route.js';
import { Icon } from '../ui/icon.js';
import { everywhere, search, type SearchResult } from './search-results.js';
import { hasScreen } from './sections.js';

export function SearchBox({ dispatchers }: { readonly dispatchers: readonly string[] }): VNode {
  const input = useRef<HTMLInputElement>(null);
  const [text, setText] = useState('');
  const [active, setActive] = useState(0);
  const { data } = useLoad(text, (signal) => search(text.trim(), dispatchers, signal), ONCE);
  // Enter must work before the names have arrived, and if they cannot be read.
  const results = data ?? (text.trim() === '' ? [] : [everywhere(text.trim())]);
  const isOpen = results.length > 0;

  useEffect(() => {
    const focusOnSlash = (event: KeyboardEvent): void => {
      if (event.key !== '/' || (event.target as Element).closest('input, textarea, select, dialog') !== null) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener('keydown', focusOnSlash);
    return () => removeEventListener('keydown', focusOnSlash);
  }, []);

  const type = (value: string): void => {
    setText(value);
    setActive(0);
  };
  const choose = ({ href }: SearchResult): void => {
    type('');
    go(href);
  };
  const press = (event: KeyboardEvent): void => {
    const chosen = results[active];
    if (event.key === 'Escape') type('');
    else if (chosen === undefined) return;
    else if (event.key === 'Enter') choose(chosen);
    else if (event.key === 'ArrowDown') setActive((active + 1) % results.length);
    else if (event.key === 'ArrowUp') setActive((active + results.length - 1) % results.length);
    else return;
    event.preventDefault();
  };

  return (
    <div class="search" role="search">
      <Icon name="search" />
      <input
        ref={input}
        type="text"
        role="combobox"
        aria-label="Search"
        aria-autocomplete="list"
        aria-controls="search-results"
        aria-expanded={isOpen}
        aria-activedescendant={isOpen ? `search-result-${active}` : undefined}
        placeholder={hasScreen('topics') ? 'Search messages, jobs and names' : 'Search jobs and queues'}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={text}
        onInput={(event) => type(event.currentTarget.value)}
        onKeyDown={press}
        onBlur={() => type('')}
      />
      <kbd class="optional" aria-hidden="true">
        /
      </kbd>
      {/* Pressing a result must not move the focus, which would close the list before the click. */}
      <ul
        id="search-results"
        class="popover"
        role="listbox"
        aria-label="Results"
        hidden={!isOpen}
        onMouseDown={(event) => event.preventDefault()}
      >
        {results.map((result, index) => (
          <li
            key={result.href}
            id={`search-result-${index}`}
            role="option"
            aria-selected={index === active}
            onClick={() => choose(result)}
          >
            <Icon name={result.icon} />
            <span class="cut">{result.title}</span>
            <span class="hint cut">{result.kind}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}
