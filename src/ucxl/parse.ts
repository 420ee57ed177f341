/**
 * The parser for UCXL addresses, `ucxl://agent:role@project:task[/version selector][/path]`;
 * docs/reference/ucxl-addresses.md has the grammar. The first four parts are the *names*. An address with
 * wildcards is a *pattern*, and any other is *concrete*.
 *
 * The input is untrusted, so the parser must throw only INVALID_ADDRESS, whatever the text. Each
 * error gives the invalid part and its position.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { LIMITS } from '../base/limits.ts';
import {
  type Address,
  ANY,
  type ConcreteAddress,
  NAME_PARTS,
  series,
  type UcxlAddress,
} from './address.ts';
import { invalidAddress } from './address-error.ts';
import { parseQuery, type Query } from './query.ts';
import { LATEST, looksTemporal, parseTemporal, type Temporal } from './temporal.ts';

const SCHEME = 'ucxl://';
const NAME_CHARACTERS = 63;
const SEGMENT_CHARACTERS = 128;

/** The separator after each name. The task ends at `/`, `?`, `#` or the end of the text. */
const AFTER_NAME = { agent: ':', role: '@', project: ':', task: '' } as const;

interface Names {
  readonly agent: string;
  readonly role: string;
  readonly project: string;
  readonly task: string;
}

interface PathPart {
  readonly temporal: Temporal;
  readonly path: string;
  readonly glob: boolean;
  readonly trailingSlash: boolean;
}

/** Each layer that a request passes through parses its address again. This covers the requests in flight. */
const recent = new BoundedMap<string, UcxlAddress>(1_024);

/**
 * Parses a concrete address or a pattern.
 * @throws INVALID_ADDRESS.
 */
export function parse(text: string): UcxlAddress {
  const known = recent.get(text);
  if (known !== undefined) return known;
  const address = parseText(text);
  recent.set(text, address);
  return address;
}

function parseText(text: string): UcxlAddress {
  // Non-ASCII characters are rejected later, so the character count equals the byte count.
  if (text.length > LIMITS.addressBytes) {
    throw invalidAddress(
      text,
      'address',
      LIMITS.addressBytes,
      text,
      `it exceeds the limit of ${LIMITS.addressBytes} bytes`,
    );
  }
  if (text.slice(0, SCHEME.length).toLowerCase() !== SCHEME) {
    throw invalidAddress(
      text,
      'scheme',
      0,
      text.slice(0, SCHEME.length),
      `it must start with ${SCHEME}`,
    );
  }
  const { names, end } = parseNames(text);
  const hash = indexOrEnd(text, '#', end);
  const mark = indexOrEnd(text.slice(0, hash), '?', end);
  const inPath = parsePath(text, text.slice(end, mark), end);
  const { temporal, path } = inPath;
  const isPattern = inPath.glob || NAME_PARTS.some((part) => names[part] === ANY);
  if (isPattern) {
    if (inPath.trailingSlash)
      throw invalidAddress(text, 'path', mark - 1, '/', 'a pattern must not end with "/"');
    if (mark < hash)
      throw invalidAddress(text, 'query', mark, text.slice(mark), 'a pattern cannot have a query');
    if (hash < text.length) {
      throw invalidAddress(
        text,
        'fragment',
        hash,
        text.slice(hash),
        'a pattern cannot have a fragment',
      );
    }
    return { form: 'pattern', ...names, path, temporal };
  }
  const query: Query = mark < hash ? parseQuery(text, text.slice(mark + 1, hash), mark + 1) : {};
  const fragment = parseFragment(text, text.slice(hash + 1), hash + 1);
  return { form: 'concrete', ...names, path, temporal, query, fragment };
}

/**
 * Parses a concrete address.
 * @throws INVALID_ADDRESS, also for a pattern.
 */
export function parseConcrete(text: string): ConcreteAddress {
  const address = parse(text);
  if (address.form === 'concrete') return address;
  let position = SCHEME.length;
  for (const part of NAME_PARTS) {
    if (address[part] === ANY)
      throw invalidAddress(
        text,
        part,
        position,
        ANY,
        `the ${part} can be "any" only in a search pattern`,
      );
    position += address[part].length + 1;
  }
  // Find the glob segment, `*` or `**`. The regex must not match a version selector such as `*~3`.
  const glob = text.search(/\/\*\*?(?:\/|$)/) + 1;
  throw invalidAddress(
    text,
    'path',
    glob,
    text.slice(glob),
    '"*" and "**" are allowed only in a search pattern',
  );
}

/**
 * Parses a series: an address without version selector, query or fragment.
 * @throws INVALID_ADDRESS unless `text` is in canonical form.
 */
export function parseSeries(text: string): Address {
  const { agent, role, project, task, path } = parseConcrete(text);
  const address = { agent, role, project, task, path };
  const canonical = series(address);
  if (canonical !== text)
    throw invalidAddress(text, 'address', 0, text, `it must be in canonical form (${canonical})`);
  return address;
}

/**
 * Builds an address from its parts, and lower-cases the four names.
 * @throws INVALID_ADDRESS.
 */
export function makeAddress(names: Address): Address {
  const { path } = names;
  const address = {
    agent: names.agent.toLowerCase(),
    role: names.role.toLowerCase(),
    project: names.project.toLowerCase(),
    task: names.task.toLowerCase(),
    path,
  };
  // Formatting and parsing again detects names that contain a separator, and paths that start with
  // a version selector.
  const text = series(address);
  const read = parseSeries(text);
  for (const part of [...NAME_PARTS, 'path'] as const) {
    if (read[part] !== address[part])
      throw invalidAddress(text, part, 0, names[part], `the ${part} must not contain separators`);
  }
  return address;
}

const indexOrEnd = (text: string, mark: string, from: number): number => {
  const at = text.indexOf(mark, from);
  return at === -1 ? text.length : at;
};

function parseNames(text: string): { readonly names: Names; readonly end: number } {
  const names = { agent: '', role: '', project: '', task: '' };
  let at = SCHEME.length;
  for (const part of NAME_PARTS) {
    const name = /^[A-Za-z0-9_-]*/.exec(text.slice(at))?.[0] ?? '';
    if (!/^[A-Za-z0-9]/.test(name)) {
      const rule = `the ${part} must start with a letter or digit`;
      throw invalidAddress(text, part, at, name || text.slice(at, at + 1), rule);
    }
    if (name.length > NAME_CHARACTERS) {
      const rule = `the ${part} exceeds the limit of ${NAME_CHARACTERS} characters`;
      throw invalidAddress(text, part, at, name, rule);
    }
    names[part] = name.toLowerCase();
    at += name.length;
    const next = text.slice(at, at + 1);
    const after = AFTER_NAME[part];
    const fits = after === '' ? /^[/?#]?$/.test(next) : next === after;
    if (!fits) {
      const isMisplacedSeparator = after !== '' && /^[:@/?#]?$/.test(next);
      const rule = isMisplacedSeparator
        ? `the ${part} must be followed by "${after}", as in ${SCHEME}agent:role@project:task/path`
        : `the ${part} can contain only ASCII letters, digits, "-" and "_"`;
      throw invalidAddress(text, part, at, next, rule);
    }
    at += after.length;
  }
  return { names, end: at };
}

/** @param text is empty or starts with `/`. */
function parsePath(address: string, text: string, position: number): PathPart {
  if (text === '') return { temporal: LATEST, path: '', glob: false, trailingSlash: false };
  const segments = text.slice(1).split('/');
  const trailingSlash = segments.at(-1) === '';
  if (trailingSlash) segments.pop();
  let at = position + 1;
  let temporal = LATEST;
  const path: string[] = [];
  for (const [i, segment] of segments.entries()) {
    if (i === 0 && looksTemporal(segment)) {
      temporal = parseTemporal(segment, at, address);
    } else {
      path.push(checkSegment(address, segment, at));
    }
    at += segment.length + 1;
  }
  const glob = path.some((segment) => segment.startsWith('*'));
  return { temporal, path: path.join('/'), glob, trailingSlash };
}

function checkSegment(address: string, segment: string, position: number): string {
  if (segment === '*' || segment === '**') return segment;
  if (looksTemporal(segment)) {
    const rule = 'the version selector must come before the path';
    throw invalidAddress(address, 'path', position, segment, rule);
  }
  const wrong = /[^A-Za-z0-9_.-]/.exec(segment);
  if (wrong !== null) {
    const rule = 'the path can contain only ASCII letters, digits, "_", "-", "." and "/"';
    throw invalidAddress(address, 'path', position + wrong.index, wrong[0], rule);
  }
  if (segment.length > SEGMENT_CHARACTERS) {
    const rule = `a path segment exceeds the limit of ${SEGMENT_CHARACTERS} characters`;
    throw invalidAddress(address, 'path', position, segment, rule);
  }
  if (['', '.', '..'].includes(segment)) {
    const rule = 'a path segment cannot be empty, "." or ".."';
    throw invalidAddress(address, 'path', position, segment, rule);
  }
  return segment;
}

function parseFragment(address: string, text: string, position: number): string {
  const wrong = /[^A-Za-z0-9_./-]/.exec(text);
  if (wrong === null) return text;
  const rule = 'the fragment can contain only ASCII letters, digits, "_", "-", "." and "/"';
  throw invalidAddress(address, 'fragment', position + wrong.index, wrong[0], rule);
}
