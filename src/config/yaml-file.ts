/**
 * Parses a user's YAML file. Errors never quote it, because a setting may be secret.
 * @module
 */
import type { Document, ErrorCode, YAMLError } from 'yaml';
import { BzzzError } from '../base/errors.ts';

/** The parser would take these for part of a comment, key or value, and so miss a setting. */
const FALSE_SPACES: readonly (readonly [RegExp, string])[] = [
  [/\r(?!\n)/, 'a line ends with CR alone; save the file with LF or CRLF'],
  [
    /^[ \t-]*(?:\w[\w.]*:)?[\u00a0\u2000-\u200b\u202f\u3000]/m,
    'replace the no-break or other Unicode space with an ordinary one',
  ],
];

/** Replaces those messages of the parser that can quote the file. */
const CAUSES: Partial<Record<ErrorCode, string>> = {
  BAD_COLLECTION_TYPE: 'a value that starts with ! must be quoted',
  BAD_DIRECTIVE: 'a line cannot start with %',
  BAD_DQ_ESCAPE: 'invalid escape sequence; use single quotes around a backslash',
  BAD_SCALAR_START: 'a value cannot start with this character unless it is quoted',
  TAG_RESOLVE_FAILED: 'a value that starts with ! must be quoted',
  UNEXPECTED_TOKEN: 'unexpected text; check the indentation, quotes and brackets',
};

/**
 * Parses the file. Mappings are returned as Maps.
 * @throws BAD_CONFIG.
 */
export async function parseYaml(path: string, text: string): Promise<unknown> {
  const document = await documentOf(path, text);
  try {
    return document.toJS({ mapAsMap: true, maxAliasCount: 0 });
  } catch {
    throw new BzzzError('BAD_CONFIG', `file ${path}: a value starts with * (a YAML alias)`, {
      why: 'bzzz does not support YAML aliases',
      hint: 'quote the value, or replace the alias with the value that it refers to',
    });
  }
}

/**
 * Parses the file into a syntax tree.
 * @throws BAD_CONFIG with the position.
 */
export async function documentOf(path: string, text: string): Promise<Document.Parsed> {
  const invalid = (offset: number, cause: string): BzzzError => {
    const lines = text.slice(0, offset).split('\n');
    return new BzzzError('BAD_CONFIG', `file ${path} is not valid YAML`, {
      why: `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}: ${cause}`,
    });
  };
  for (const [pattern, cause] of FALSE_SPACES) {
    const found = pattern.exec(text);
    if (found !== null) throw invalid(found.index + found[0].length - 1, cause);
  }
  // Imported lazily, so that commands start faster when there is no configuration file.
  const { parseDocument } = await import('yaml');
  const document = parseDocument(text, { prettyErrors: false });
  const problem: YAMLError | undefined = document.errors[0] ?? document.warnings[0];
  if (problem === undefined) return document;
  throw invalid(problem.pos[0], CAUSES[problem.code] ?? problem.message);
}
