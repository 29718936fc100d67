import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { headingsOf } from '../support/markdown.js';
import { type Option, optionsOf } from './option-types.js';

/*
 * Renders the tables of options in docs/reference from the doc comments of their types. Each table follows a marker:
 *
 *     <!-- Generated from ConsoleOptions, under console, without admin.port admin.host -->
 *
 * "under" gives the names a prefix. "without" leaves out options, or all options of a type.
 * To regenerate the tables: UPDATE_OPTION_TABLES=1 npm run jest -- options.documents
 */

export const FOLDER = join(import.meta.dirname, '../../docs/reference');
const TABLE = /^(<!-- Generated from (\w+)(?:, under (\S+?))?(?:, without (.+))? -->)\n(?:\n(?:\|.*\n)+)?/gm;

/** The ways in which a comment states a default. */
const DEFAULT_FORMS: readonly RegExp[] = [
  // "Default 3.", "Default 8 MiB, at most 128 MiB." or "By default, all are kept."
  /(?<=^|\. )(?:Default:?|Defaults to|By default,?|The default is) (.+?)(?:\.(?: |$)|; |, (?=at (?:most|least)))/,
  // "1 to 64, default 2."
  /[,;] default (.+?)(?=\.(?: |$))/,
  // "1 to 64; 2 by default."
  /[;:] ((?:(?![;:.] ).)+?) by default(?=[.;])/,
  // "False by default."
  /(?<=^|\. )((?:(?![;:.] ).)+?) by default(?:\.(?: |$)|; )/,
];

export interface Row {
  readonly path: string;
  readonly byDefault: string;
  readonly meaning: string;
}

const read = (page: string): string => readFileSync(join(FOLDER, page), 'utf8');

/** The names of the pages that have a table. */
export const PAGES = readdirSync(FOLDER).filter((page) => read(page).match(TABLE) !== null);

/** The section of each type's table. An option of such a type links there, instead of repeating it. */
const SECTIONS = new Map<string, string>(
  PAGES.flatMap((page) =>
    [...read(page).matchAll(TABLE)].map(({ 2: type, index, input }) => {
      const line = input.slice(0, index).split('\n').length;
      const { anchor } = headingsOf(`docs/reference/${page}`).findLast((heading) => heading.line < line);
      return [type, `${page}#${anchor}`];
    }),
  ),
);

/** The page with its tables up to date. */
export function renderPage(page: string): string {
  return read(page).replace(TABLE, (_table, marker: string, type: string, under?: string, without = '') => {
    const omitted = without
      .split(' ')
      .flatMap((word) => (/^[A-Z]/.test(word) ? optionsOf(word).map(({ name }) => name) : word));
    const rows = rowsOf(optionsOf(type), omitted).map(({ path, byDefault, meaning }) => {
      const cells = [`\`${under === undefined ? '' : `${under}.`}${path}\``, byDefault, meaning];
      return `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll(`(${page}#`, '(#')).join(' | ')} |\n`;
    });
    return `${marker}\n\n| Option | Default | Meaning |\n|---|---|---|\n${rows.join('')}`;
  });
}

/**
 * One row for each option, and for each nested one. An object whose fields have no comments is a single option.
 * @throws if an option has no description, or mentions its default in no known form
 */
export function rowsOf(options: readonly Option[], omitted: readonly string[] = [], parent = ''): Row[] {
  return options.flatMap((option) => {
    const path = parent + option.name;
    if (omitted.includes(path)) return [];
    const sections = new Set(option.typeNames.flatMap((name) => SECTIONS.get(name) ?? []));
    const nested = sections.size > 0 ? [] : option.nested();
    if (nested.every(({ comment }) => comment === '')) return rowOf(option, path, [...sections]);
    const below = rowsOf(nested, omitted, `${path}${option.isList ? '[]' : ''}.`);
    return option.comment === '' ? below : [rowOf(option, path, [], ''), ...below];
  });
}

/** @param unstated what stands for a default that the comment does not state */
function rowOf(option: Option, path: string, sections: string[], unstated = sections.length > 0 ? '' : 'None'): Row {
  const { description, stated } = splitDefault(markdownOf(option.comment));
  if (description === '') throw new Error(`the option ${path} has no description; give it a doc comment`);
  if (stated === undefined && /\b(by|the) default\b|\bdefaults? (to|is|\d)/i.test(description))
    throw new Error(`the comment of ${path} must state the default in its own sentence, such as "Default 3."`);
  const choices = option.choices.map((choice) => `\`${choice}\``);
  const meaning = [
    description,
    ...(choices.every((choice) => description.includes(choice)) ? [] : [`One of ${choices.join(', ')}.`]),
    ...sections.slice(0, 1).map((section) => `See [its options](${section}).`),
  ];
  return { path, byDefault: stated ?? (option.isRequired ? 'Required' : unstated), meaning: meaning.join(' ') };
}

function markdownOf(comment: string): string {
  return comment
    .replace(/^ {4}(.+)$/gm, 'Example: `$1`.')
    .replace(/\{@link (\w+)\}/g, '`$1`')
    .replace(/\s+/g, ' ');
}

function splitDefault(text: string): { description: string; stated?: string } {
  const form = DEFAULT_FORMS.find((each) => each.test(text));
  if (form === undefined) return { description: text };
  const { 0: match, 1: value, index } = form.exec(text);
  const description = (text.slice(0, index) + capitalized(text.slice(index + match.length))).trim();
  if (/^(true|false)$/i.test(value)) return { description, stated: `\`${value.toLowerCase()}\`` };
  const [, number] = /^([\d,]+)(?: ms)?$/.exec(value) ?? [];
  return { description, stated: number?.replace(/\B(?=(\d{3})+$)/g, ',') ?? capitalized(value) };
}

/** Leaves a name such as `intervalMs` as it is. */
function capitalized(text: string): string {
  return text.replace(/^[a-z](?=[a-z]*\b)/, (letter) => letter.toUpperCase());
}
