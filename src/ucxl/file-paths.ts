/**
 * Maps plain paths, such as `handbook/page.md`, to UCXL addresses and back. The mapping is the same
 * on every host and in every cluster, and its results are ordinary addresses, so hosts need not
 * know about it. Pure; this file also runs in browsers.
 *
 * A *name* is the part of a path between two slashes. An address segment allows only 128 ASCII
 * letters, digits, `_`, `-` and `.`, so other names are escaped, much as in UTF-7 (RFC 2152).
 * README.md specifies the encoding. Stored files depend on it: never change it.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';

/** The address under which all plain paths are stored. Every host can write to `shared`. */
export const FILE_ROOT = 'ucxl://shared:files@bzzz:root';

/** The limit of common file systems, in bytes of UTF-8. */
const NAME_BYTES = 255;
/** Leaves room for the root, a version selector and a query in an address of 1,024 bytes. */
const ENCODED_PATH_BYTES = 900;

/** An escaped name is split into segments. The last one has this prefix. */
const LAST = 'xu--';
/** The prefix of a segment whose name continues in the next segment. */
const CONTINUED = 'xc--';
/** The characters that fit into one segment after its prefix. */
const PIECES = /.{1,124}/g;
const UNESCAPED_NAME = /^(?!x[uc]--)[\w.-]{1,128}$/;

/**
 * Control and formatting characters, which could disguise a name, and the marks of invalid Unicode.
 * The zero-width joiner and non-joiner are allowed, because Persian and emoji need them.
 */
const FORBIDDEN = /(?!\u200c|\u200d)[\p{Cc}\p{Cf}\p{Cs}\u2028\u2029\ufffd]/u;

/** Arguments that are not taken as paths. `./` in front turns any of them into one. */
const NOT_A_PATH = [
  /^ucxl:/i,
  // An address without its scheme.
  /^[\w.-]+:[\w-]+@[\w-]+:/,
  // A content hash, possibly truncated.
  /^bafkrei[a-z2-7]*$/i,
  // A token or invitation that was pasted by mistake must not become the name of a file.
  /^bzzz(?:-token1\.|(?:-join)?1[a-z2-7]{32})/,
  // Standard input.
  /^-$/,
];

/** Whether a user means `text` as a plain path, rather than as an address or a content hash. */
export const isPlainPath = (text: string): boolean => !NOT_A_PATH.some((form) => form.test(text));

/** Whether a path can only be a directory: it ends with a slash, `.` or `..`. */
export const isDirectoryPath = (path: string): boolean =>
  path !== '' && /(?:^|\/)\.{0,2}$/.test(path);

/**
 * Resolves `.` and `..`, and drops leading and repeated slashes, as a file system does. The working
 * directory is always the root. A directory keeps its trailing slash, and the root becomes `.`.
 * @throws INVALID_ADDRESS for a URL, or a path that leads above the root.
 */
export function normalizePath(path: string): string {
  if (path.includes('://')) {
    throw invalidPath(path, 'it looks like a URL', 'specify a path, or a ucxl:// address');
  }
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '' || name === '.') continue;
    if (name !== '..') names.push(name);
    else if (names.pop() === undefined) {
      const hint = 'specify a path in the file store, such as handbook/page.md';
      throw invalidPath(path, 'its ".." leads above the root', hint);
    }
  }
  if (!isDirectoryPath(path)) return names.join('/');
  return names.length === 0 ? '.' : `${names.join('/')}/`;
}

/**
 * Returns the address of the file at a plain path.
 * @throws INVALID_ADDRESS.
 */
export function addressOfPath(path: string): string {
  if (/(?:^|\/)\.?$/.test(path)) {
    throw invalidPath(path, 'it has no file name', 'specify a file, such as handbook/page.md');
  }
  return encodePath(path);
}

/**
 * Returns the pattern that matches the file at `prefix` and all files below it. `''` and `.` match
 * every file.
 * @throws INVALID_ADDRESS.
 */
export const patternOfPrefix = (prefix: string): string => `${encodePath(prefix)}/**`;

/**
 * Returns the address of a file or directory, given its path relative to a directory's address.
 * @throws INVALID_ADDRESS.
 */
export const addressBelow = (directory: string, path: string): string =>
  encodePath(path, directory);

const BELOW = '/*/**';

/** Returns the pattern for all files below a directory's address, but not a file at that address. */
export const patternBelow = (directory: string): string => `${directory}${BELOW}`;

const isWildcard = (name: string): boolean => name === '*' || name === '**';

/**
 * Returns the pattern of a path in which the names `*` and `**` are wildcards. A directory, such as
 * `handbook/`, matches all files below it.
 * @throws INVALID_ADDRESS.
 */
export function patternOfGlob(glob: string): string {
  const pattern = encodePath(normalizePath(glob), FILE_ROOT, isWildcard);
  return isDirectoryPath(glob) ? patternBelow(pattern) : pattern;
}

/** Returns the address of a plain path. Any other text is left as it is. @throws INVALID_ADDRESS. */
export const toAddress = (text: string): string =>
  isPlainPath(text) ? addressOfPath(normalizePath(text)) : text;

/**
 * Like {@link toAddress}, but a plain path can contain wildcards, and also matches the files below
 * it. A trailing slash does not exclude a file at the path itself.
 */
export const toPattern = (text: string): string =>
  isPlainPath(text) ? `${patternOfGlob(normalizePath(text).replace(/^\.$|\/$/, ''))}/**` : text;

/** Whether a name contains a `*` that is not a wildcard, as in `*.md`. */
export const hasLiteralStar = (glob: string): boolean =>
  glob.split('/').some((name) => name.includes('*') && !isWildcard(name));

/** The inverse of {@link patternOfGlob}. Returns undefined if no glob has this pattern. */
export function globOfPattern(pattern: string): string | undefined {
  if (!pattern.startsWith(`${FILE_ROOT}/`)) return undefined;
  const encoded = pattern.endsWith(BELOW) ? pattern.slice(0, 1 - BELOW.length) : pattern;
  try {
    const glob = decodePath(encoded.slice(FILE_ROOT.length + 1)) || '/';
    if (patternOfGlob(glob) !== pattern) return undefined;
    return isPlainPath(glob) ? glob : `./${glob}`;
  } catch {
    // The pattern contains invalid base64, or a name that is not allowed.
    return undefined;
  }
}

/**
 * Returns the plain path of an address in canonical form, ignoring its version selector. The result
 * is in NFC, contains no control characters, and satisfies {@link isPlainPath}. It never starts
 * with `-`, because scripts pass it to commands that would take it as an option.
 * @returns undefined if no path maps to the address.
 */
export function pathOfAddress(address: string): string | undefined {
  if (!address.startsWith(`${FILE_ROOT}/`)) return undefined;
  const encoded = address.slice(FILE_ROOT.length + 1).replace(/^[*~^][^/]*\//, '');
  try {
    const path = decodePath(encoded);
    // Any host can write any address. Accepting only the canonical encoding ensures that two
    // addresses never have the same path.
    if (addressOfPath(path) !== `${FILE_ROOT}/${encoded}`) return undefined;
    return isPlainPath(path) && !path.startsWith('-') ? path : `./${path}`;
  } catch {
    // The address contains invalid base64, or a name that is not allowed.
    return undefined;
  }
}

function encodePath(
  path: string,
  directory = FILE_ROOT,
  isKept: (name: string) => boolean = () => false,
): string {
  if (path.startsWith('/')) {
    throw invalidPath(
      path,
      'it starts with "/"',
      'remove the leading slash; paths in the file store are relative, such as handbook/page.md',
    );
  }
  if (path.includes('//')) throw invalidPath(path, 'it contains "//"', 'remove the extra slash');
  const names = path
    .normalize('NFC')
    .split('/')
    .filter((name) => name !== '' && name !== '.');
  for (const name of names) checkName(path, name);
  const segments = names.map((name) => (isKept(name) ? name : encodeName(name)));
  const address = [directory, ...segments].join('/');
  if (address.length - FILE_ROOT.length - 1 > ENCODED_PATH_BYTES) {
    const rule = `its encoded form exceeds the limit of ${ENCODED_PATH_BYTES} bytes`;
    throw invalidPath(path, rule, 'use shorter names or fewer directories');
  }
  return address;
}

const decodePath = (encoded: string): string =>
  encoded.replaceAll(/(?<=^|\/)(?:xc--[^/]*\/)*xu--[^/]*/g, decodeName);

function checkName(path: string, name: string): void {
  if (name === '..') throw invalidPath(path, 'it contains ".."', 'specify the path without ".."');
  const [forbidden] = FORBIDDEN.exec(name) ?? [];
  if (forbidden !== undefined) {
    const code = (forbidden.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
    const rule = `it contains the unprintable character U+${code}`;
    throw invalidPath(path, rule, 'remove the character, and check that the path is valid UTF-8');
  }
  if (name !== name.trim()) {
    throw invalidPath(path, 'a name starts or ends with a space', 'remove the space');
  }
  if (new TextEncoder().encode(name).length > NAME_BYTES) {
    const rule = `a name exceeds the limit of ${NAME_BYTES} bytes`;
    throw invalidPath(path, rule, 'use a shorter name');
  }
}

function encodeName(name: string): string {
  if (UNESCAPED_NAME.test(name)) return name;
  const escaped = name.replaceAll(/[^A-Za-z0-9.-]+/g, (run) => {
    const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(run)));
    return `_${base64.replaceAll('+', '-').replaceAll('/', '.').replaceAll('=', '')}_`;
  });
  const pieces = escaped.match(PIECES) ?? [];
  return pieces.map((piece, i) => (i < pieces.length - 1 ? CONTINUED : LAST) + piece).join('/');
}

function decodeName(segments: string): string {
  const pieces = segments.split('/').map((segment) => segment.slice(LAST.length));
  return pieces.join('').replaceAll(/_([^_]*)_/g, (_run, base64: string) => {
    const binary = atob(base64.replaceAll('-', '+').replaceAll('.', '/'));
    return new TextDecoder().decode(Uint8Array.from(binary, (byte) => byte.charCodeAt(0)));
  });
}

/** Errors quote at most this much of a path. */
const MAX_QUOTED_CHARACTERS = 64;

function invalidPath(path: string, rule: string, hint: string): BzzzError {
  const isLong = path.length > MAX_QUOTED_CHARACTERS;
  const shown = escapeText(isLong ? `${path.slice(0, MAX_QUOTED_CHARACTERS)}...` : path);
  return new BzzzError('INVALID_ADDRESS', `invalid path "${shown}": ${rule}`, {
    why: 'an argument that does not start with ucxl:// is a path in the file store',
    hint,
    details: { allowed: rule },
  });
}
