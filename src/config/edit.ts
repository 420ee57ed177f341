/**
 * Changes one setting in the text of a configuration file, or takes it out. Everything else in it
 * stays as it is, comments and order included. Pure.
 * @module
 */
import { type Document, isMap, isNode, isScalar, type Pair, stringify, type YAMLMap } from 'yaml';

/** A configuration file. The ranges in the document are places in the text. */
export interface ParsedFile {
  readonly text: string;
  readonly document: Pick<Document.Parsed, 'contents'>;
}

/** A key in the mapping that it stands in. */
interface Step {
  readonly map: YAMLMap;
  readonly pair: Pair;
}

/** A part of the text: its beginning, and the place behind its end. */
type Part = readonly [from: number, to: number];

/** Optional top-level keys with all settings below them. */
const ROOTS: readonly string[] = ['bzzz', 'rustle'];

/**
 * @param name of the setting, such as `log.level`.
 * @returns the text with the new value in the place of the old one; else below the commented
 *   default, as in the file of the service; else at the end.
 */
export function withSetting(file: ParsedFile, name: string, value: string): string {
  const { text } = file;
  const top = isMap(file.document.contents) ? file.document.contents : undefined;
  const found = stepsTo(file, name).at(-1);
  const written = writtenValue(value, (found?.map ?? top)?.flow === true);
  if (found !== undefined) return withValue(text, found.pair, written);
  if (top?.flow === true) {
    const at = (top.range?.[0] ?? 0) + 1;
    const more = top.items.length === 0 ? '' : ', ';
    return `${text.slice(0, at)}${name}: ${written}${more}${text.slice(at)}`;
  }
  const end = /\r\n?|\n/.exec(text)?.[0] ?? '\n';
  const line = `${indentOf(text, top)}${name}: ${written}${end}`;
  const commented = `^#\\s?${name.replaceAll('.', '\\.')}:.*(?:\\r\\n?|\\n|$)`;
  const template = new RegExp(commented, 'm').exec(text);
  const at = template === null ? text.length : template.index + template[0].length;
  const before = text.slice(0, at);
  return `${before}${before === '' || /[\r\n]$/.test(before) ? '' : end}${line}${text.slice(at)}`;
}

/**
 * @returns the text without the setting, and without the mappings that would be left empty; the
 *   same text if the setting is not there. Comments on lines of their own stay.
 */
export function withoutSetting(file: ParsedFile, name: string): string {
  const { text } = file;
  const steps = stepsTo(file, name);
  const first = steps.findLastIndex(({ map }) => map.items.length > 1);
  const gone = steps.slice(Math.max(first, 0));
  // Braces go with all that is in them; of other mappings only the line of the key.
  const last = gone.findIndex(({ pair: { value } }) => !isMap(value) || value.flow === true);
  const parts = gone.slice(0, last === -1 ? undefined : last + 1).map((step, i, { length }) => {
    const { map, pair } = step;
    if (map.flow === true) return partInBraces(text, pair);
    return linesOf(text, [startOf(pair), i === length - 1 ? endOf(pair) : keyEndOf(pair)]);
  });
  return parts.reduceRight((rest, [from, to]) => rest.slice(0, from) + rest.slice(to), text);
}

function withValue(text: string, pair: Pair, written: string): string {
  const after = keyEndOf(pair);
  const [start, end] = (isNode(pair.value) ? pair.value.range : undefined) ?? [after, after];
  const gap = /[\s]$/.test(text.slice(0, start)) ? '' : ' ';
  // The range of a block with several lines ends behind its last line break.
  const rest = text.slice(start, end);
  const lineBreak = /(?:\r\n?|\n)$/.exec(rest)?.[0] ?? '';
  return `${text.slice(0, start)}${gap}${written}${lineBreak}${text.slice(end)}`;
}

/**
 * The keys that lead to a setting, which may stand as one key, or as keys in each other:
 * `log.level`, or `level` below `log`. None if it is not there.
 */
function stepsTo({ document: { contents } }: ParsedFile, name: string): readonly Step[] {
  return isMap(contents) ? stepsIn(contents, name, true) : [];
}

function stepsIn(map: YAMLMap, name: string, isTop = false): readonly Step[] {
  for (const pair of map.items) {
    const word = isScalar(pair.key) ? String(pair.key.value) : '';
    if (word === name) return [{ map, pair }];
    if (!isMap(pair.value)) continue;
    const rest = name.startsWith(`${word}.`) ? name.slice(word.length + 1) : undefined;
    const below = isTop && ROOTS.includes(word) ? name : rest;
    const found = below === undefined ? [] : stepsIn(pair.value, below);
    if (found.length > 0) return [{ map, pair }, ...found];
  }
  return [];
}

const startOf = ({ key }: Pair): number => (isNode(key) ? (key.range?.[0] ?? 0) : 0);
const keyEndOf = ({ key }: Pair): number => (isNode(key) ? (key.range?.[1] ?? 0) : 0);
/** Of a block with several lines, the place behind its last line break. */
const endOf = (pair: Pair): number =>
  (isNode(pair.value) ? pair.value.range?.[1] : undefined) ?? keyEndOf(pair);

/** The whole lines that a part of the text stands on. */
function linesOf(text: string, [from, to]: Part): Part {
  const before = /[^\r\n]*$/.exec(text.slice(0, from))?.[0] ?? '';
  const after = /^[^\r\n]*(?:\r\n?|\n|$)/.exec(text.slice(to))?.[0] ?? '';
  return [from - before.length, /[\r\n]$/.test(text.slice(0, to)) ? to : to + after.length];
}

/** A pair in `{}` with one of the commas around it, or its lines if nothing else is on them. */
function partInBraces(text: string, pair: Pair): Part {
  const from = startOf(pair);
  const comma = /^\s*,[ \t]*/.exec(text.slice(endOf(pair)))?.[0] ?? '';
  const to = endOf(pair) + comma.length;
  const lines = linesOf(text, [from, to]);
  const around = text.slice(lines[0], from).trim() + text.slice(to, lines[1]).trim();
  if (around === '' || around.startsWith('#')) return lines;
  const commaBefore = comma === '' ? /,\s*$/.exec(text.slice(0, from)) : null;
  return [commaBefore?.index ?? from, to];
}

/** Numbers and words stand as they are; quotes only where YAML would read something else. */
function writtenValue(value: string, isInBraces: boolean): string {
  if (/^(?:\d+|true|false)$/.test(value)) return value;
  if (/[\r\n]/.test(value) || (isInBraces && /[,[\]{}]/.test(value))) return JSON.stringify(value);
  return stringify(value, { lineWidth: 0 }).trimEnd();
}

/** Of the keys that are there. */
function indentOf(text: string, top: YAMLMap | undefined): string {
  const [first] = top?.items ?? [];
  const start = first === undefined ? 0 : startOf(first);
  return /(?:^|[\r\n])([ \t]*)$/.exec(text.slice(0, start))?.[1] ?? '';
}
