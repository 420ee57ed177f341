/**
 * Sets or removes one key in the text of a YAML configuration file. It splices the text instead of
 * re-serializing it, so comments, order and layout are preserved. Pure.
 * @module
 */
import { type Document, isMap, isNode, isScalar, type Pair, stringify, type YAMLMap } from 'yaml';

/** A configuration file and its syntax tree, whose ranges are offsets into `text`. */
export interface ParsedFile {
  readonly text: string;
  readonly document: Pick<Document.Parsed, 'contents'>;
}

/** One segment of the path to a setting: a key-value pair and the mapping that contains it. */
interface PathSegment {
  readonly map: YAMLMap;
  readonly pair: Pair;
}

/** A range of text offsets. The end is exclusive. */
type TextRange = readonly [from: number, to: number];

/** Optional top-level keys under which the settings may be nested. */
const ROOTS: readonly string[] = ['bzzz', 'rustle'];

/**
 * Returns the text with the setting's value replaced. A new setting is inserted below its
 * commented-out default, if the file has one (the packaged file does), and otherwise at the end.
 * @param name the setting's key, such as `log.level`.
 */
export function withSetting(file: ParsedFile, name: string, value: string): string {
  const { text } = file;
  const top = isMap(file.document.contents) ? file.document.contents : undefined;
  const found = pathTo(file, name).at(-1);
  const written = formatScalar(value, (found?.map ?? top)?.flow === true);
  if (found !== undefined) return withValue(text, found.pair, written);
  if (top?.flow === true) {
    const at = (top.range?.[0] ?? 0) + 1;
    const more = top.items.length === 0 ? '' : ', ';
    return `${text.slice(0, at)}${name}: ${written}${more}${text.slice(at)}`;
  }
  const end = /\r?\n/.exec(text)?.[0] ?? '\n';
  const line = `${indentOf(text, top)}${name}: ${written}${end}`;
  const commented = `^#\\s?${name.replaceAll('.', '\\.')}:.*(?:\\r?\\n|$)`;
  const template = new RegExp(commented, 'm').exec(text);
  const at = template === null ? text.length : template.index + template[0].length;
  const before = text.slice(0, at);
  return `${before}${before === '' || /[\r\n]$/.test(before) ? '' : end}${line}${text.slice(at)}`;
}

/**
 * Returns the text without the setting and without any mappings that become empty. Comments on
 * their own lines are kept. The text is unchanged if it does not contain the setting.
 */
export function withoutSetting(file: ParsedFile, name: string): string {
  const { text } = file;
  const steps = pathTo(file, name);
  const first = steps.findLastIndex(({ map }) => map.items.length > 1);
  const removed = steps.slice(Math.max(first, 0));
  // A flow mapping (`{...}`) is removed whole. Of a block mapping, only the key's line is removed.
  const last = removed.findIndex(({ pair: { value } }) => !isMap(value) || value.flow === true);
  const parts = removed.slice(0, last === -1 ? undefined : last + 1).map((step, i, { length }) => {
    const { map, pair } = step;
    if (map.flow === true) return flowPairRange(text, pair);
    return linesOf(text, [startOf(pair), i === length - 1 ? endOf(pair) : keyEndOf(pair)]);
  });
  return parts.reduceRight((rest, [from, to]) => rest.slice(0, from) + rest.slice(to), text);
}

function withValue(text: string, pair: Pair, written: string): string {
  const after = keyEndOf(pair);
  const [start, end] = (isNode(pair.value) ? pair.value.range : undefined) ?? [after, after];
  const gap = /[\s]$/.test(text.slice(0, start)) ? '' : ' ';
  // The range of a multi-line block scalar includes its final line break.
  const rest = text.slice(start, end);
  const lineBreak = /\r?\n$/.exec(rest)?.[0] ?? '';
  return `${text.slice(0, start)}${gap}${written}${lineBreak}${text.slice(end)}`;
}

/**
 * Finds the path to a setting, which may be written as one dotted key (`log.level`) or as nested
 * keys (`level` under `log`). Empty if the file does not contain the setting.
 */
function pathTo({ document: { contents } }: ParsedFile, name: string): readonly PathSegment[] {
  return isMap(contents) ? pathIn(contents, name, true) : [];
}

function pathIn(map: YAMLMap, name: string, isTop = false): readonly PathSegment[] {
  for (const pair of map.items) {
    const word = isScalar(pair.key) ? String(pair.key.value) : '';
    if (word === name) return [{ map, pair }];
    if (!isMap(pair.value)) continue;
    const rest = name.startsWith(`${word}.`) ? name.slice(word.length + 1) : undefined;
    const below = isTop && ROOTS.includes(word) ? name : rest;
    const found = below === undefined ? [] : pathIn(pair.value, below);
    if (found.length > 0) return [{ map, pair }, ...found];
  }
  return [];
}

const startOf = ({ key }: Pair): number => (isNode(key) ? (key.range?.[0] ?? 0) : 0);
const keyEndOf = ({ key }: Pair): number => (isNode(key) ? (key.range?.[1] ?? 0) : 0);
/** The end offset of a pair. For a multi-line block, this is after the final line break. */
const endOf = (pair: Pair): number =>
  (isNode(pair.value) ? pair.value.range?.[1] : undefined) ?? keyEndOf(pair);

/** Extends a range to whole lines. */
function linesOf(text: string, [from, to]: TextRange): TextRange {
  const before = /[^\r\n]*$/.exec(text.slice(0, from))?.[0] ?? '';
  const after = /^[^\r\n]*(?:\r?\n|$)/.exec(text.slice(to))?.[0] ?? '';
  return [from - before.length, /[\r\n]$/.test(text.slice(0, to)) ? to : to + after.length];
}

/**
 * The range to delete for a pair in a flow mapping: the pair and one adjacent comma, or its whole
 * lines if they contain nothing else.
 */
function flowPairRange(text: string, pair: Pair): TextRange {
  const from = startOf(pair);
  const comma = /^\s*,[ \t]*/.exec(text.slice(endOf(pair)))?.[0] ?? '';
  const to = endOf(pair) + comma.length;
  const lines = linesOf(text, [from, to]);
  const around = text.slice(lines[0], from).trim() + text.slice(to, lines[1]).trim();
  if (around === '' || around.startsWith('#')) return lines;
  const commaBefore = comma === '' ? /,\s*$/.exec(text.slice(0, from)) : null;
  return [commaBefore?.index ?? from, to];
}

/** Formats a value as YAML, with quotes only where YAML would otherwise misread it. */
function formatScalar(value: string, isInFlow: boolean): string {
  if (/^(?:\d+|true|false)$/.test(value)) return value;
  if (/[\r\n]/.test(value) || (isInFlow && /[,[\]{}]/.test(value))) return JSON.stringify(value);
  return stringify(value, { lineWidth: 0 }).trimEnd();
}

/** The indentation of the existing top-level keys. */
function indentOf(text: string, top: YAMLMap | undefined): string {
  const [first] = top?.items ?? [];
  const start = first === undefined ? 0 : startOf(first);
  return /(?:^|[\r\n])([ \t]*)$/.exec(text.slice(0, start))?.[1] ?? '';
}
