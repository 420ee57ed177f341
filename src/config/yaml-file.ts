/**
 * Parses the text of a configuration file. What people and editors put into one and YAML refuses is
 * taken where it has one meaning only.
 * @module
 */
import type { Document } from 'yaml';
import { BzzzError } from '../base/errors.ts';

/** Blanks that word processors and web pages use. */
const BLANKS = /[\u00a0\u2000-\u200b\u202f\u3000]/g;
/** One of them after a key: for YAML there is no key then. */
const AFTER_KEY = /^(\s*[\w.]+:)([\u00a0\u2000-\u200b\u202f\u3000]+)/;
/** Lines around a block that was copied from a document. */
const FENCE = /^\s*```\w*\s*$/;

/**
 * @returns what the file contains, with a Map for each mapping.
 * @throws BAD_CONFIG that names the line.
 */
export async function parseYaml(path: string, text: string): Promise<unknown> {
  const document = await documentOf(path, text);
  try {
    return document.toJS({ mapAsMap: true, maxAliasCount: 0 });
  } catch (cause) {
    throw new BzzzError('BAD_CONFIG', `file ${path}: a value begins with * (YAML alias)`, {
      why: 'YAML takes that for a reference to another value, which bzzz does not follow',
      hint: 'put the value in quotes, or write it out',
      cause,
    });
  }
}

/**
 * @returns the parsed file. Its ranges are places in `text`, because every repair keeps the length.
 * @throws BAD_CONFIG that names the line.
 */
export async function documentOf(path: string, text: string): Promise<Document.Parsed> {
  // Loaded only when there is a file, so that commands start faster without one.
  const { parseDocument } = await import('yaml');
  const parse = (yaml: string) => parseDocument(yaml, { uniqueKeys: true, prettyErrors: true });
  // YAML takes a CR alone for a line end only in part: a comment goes on behind it.
  const lines = text
    .replaceAll(/\r(?!\n)/g, '\n')
    .split('\n')
    .map((line) => line.replace(AFTER_KEY, (_, key, blanks) => key + ' '.repeat(blanks.length)));
  const asItStands = parse(lines.join('\n'));
  const isGood = asItStands.errors.length === 0;
  const document = isGood ? asItStands : parse(repaired(path, lines).join('\n'));
  const [problem] = [...document.errors, ...document.warnings];
  if (problem !== undefined) {
    const line = problem.message.split('\n')[0];
    throw new BzzzError('BAD_CONFIG', `file ${path} is not YAML`, {
      why: line?.replace(/:$/, '') ?? 'it cannot be parsed',
    });
  }
  return document;
}

/** The lines with plain blanks, also for tabs at the beginning. */
function repaired(path: string, lines: readonly string[]): readonly string[] {
  const plain = lines.map((line) => line.replaceAll(FENCE.test(line) ? /./g : BLANKS, ' '));
  const indents = plain.map((line) => /^\s*(?=[^\s#])/.exec(line)?.[0] ?? '');
  const at = indents.findIndex((indent) => indent.includes('\t'));
  if (at === -1) return plain;
  if (indents.some((indent) => indent.includes(' '))) {
    throw new BzzzError('BAD_CONFIG', `file ${path}: line ${at + 1} begins with a tab`, {
      why: 'other lines begin with blanks, so its depth is not clear',
      hint: 'begin all lines with blanks, two for each level',
    });
  }
  return plain.map((line) => line.replace(/^\t+/, (tabs) => ' '.repeat(tabs.length)));
}
