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
 * An option that an earlier section describes in the same words links there.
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

/** Pages that describe a shared option in full, in order of preference. Most users need only the first. */
const HOME_PAGES = ['options.md', 'module-options.md', 'kafka-options.md'];
/** Descriptions with fewer characters are repeated, because they are quicker to read than a link is to follow. */
const MIN_LINKED_LENGTH = 120;

const MARKERS = [...new Set([...HOME_PAGES, ...PAGES])].flatMap((page) =>
  [...read(page).matchAll(TABLE)].map(({ 1: marker, 2: type, 3: under, 4: without = '', index, input }) => {
    const line = input.slice(0, index).split('\n').length;
    const { anchor } = headingsOf(`docs/reference/${page}`).findLast((heading) => heading.line < line);
    return { page, marker, type, under, without, section: `${page}#${anchor}` };
  }),
);

/** The section of each type's table. An option of such a type links there, instead of repeating it. */
const SECTIONS = new Map<string, string>(MARKERS.map(({ type, section }) => [type, section]));

const TABLES = MARKERS.map((marker) => {
  const omitted = marker.without
    .split(' ')
    .flatMap((word) => (/^[A-Z]/.test(word) ? optionsOf(word).map(({ name }) => name) : word));
  return { ...marker, rows: rowsOf(optionsOf(marker.type), omitted) };
});
type Table = (typeof TABLES)[number];

/** The page with its tables up to date. */
export function renderPage(page: string): string {
  return read(page).replace(TABLE, (_table, marker: string) => {
    const table = TABLES.find((each) => each.page === page && each.marker === marker);
    const lines = cellsOf(table).map(
      (cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll(`(${page}#`, '(#')).join(' | ')} |\n`,
    );
    return `${marker}\n\n| Option | Default | Meaning |\n|---|---|---|\n${lines.join('')}`;
  });
}

/** A line for each option that the table describes, and then one for each section that describes the others. */
function cellsOf({ page, section, under, rows }: Table): string[][] {
  const nameOf = ({ path }: Row): string => `\`${under === undefined ? '' : `${under}.`}${path}\``;
  // An option that is required only inside a group goes where that group goes.
  const isEssential = ({ path, byDefault }: Row): boolean =>
    byDefault === 'Required' &&
    !rows.some((group) => group.path === path.replace(/(\[\])?\.\w+$/, '') && group.path !== path);
  const linkable = page === HOME_PAGES[0] ? [] : rows.filter((row) => !isEssential(row) && homeOf(row) !== section);
  const links = [...new Set(linkable.map(homeOf))]
    .map((home) => ({ home, shared: linkable.filter((row) => homeOf(row) === home) }))
    .filter(({ shared }) => shared.map(({ meaning }) => meaning).join('').length >= MIN_LINKED_LENGTH);
  const described = rows.filter((row) => !links.some(({ shared }) => shared.includes(row)));
  return [
    ...described.map((row) => [nameOf(row), row.byDefault, row.meaning]),
    ...links.map(({ home, shared }) => [shared.map(nameOf).join(', '), '', `See [the shared options](${home}).`]),
  ];
}

/** The first section that has an option with this name, default and description. */
function homeOf(row: Row): string {
  const textOf = ({ path, byDefault, meaning }: Row): string => [path.split('.').at(-1), byDefault, meaning].join();
  return TABLES.find(({ rows }) => rows.some((other) => textOf(other) === textOf(row))).section;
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
