/**
 * Directories in the file store. As in an object store, a directory is only a prefix of addresses:
 * it exists while a file is below it, and one path can be both a file and a directory. Such a path
 * means the file, unless it ends with a slash.
 * @module
 */
import { BzzzError, type ErrorCode, toBzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import { requireExactAddress } from '../../../base/write-address.ts';
import type { DiscoverResponse } from '../../../schemas/schemas.ts';
import {
  addressBelow,
  FILE_ROOT,
  isDirectoryPath,
  isPlainPath,
  normalizePath,
  pathOfAddress,
  patternBelow,
} from '../../../ucxl/file-paths.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { addressArgument, displayName, NO_WILDCARDS } from '../../terminal/file-arguments.ts';

/** The latest version of a file. Its `pin` is null if the file was deleted. */
export type StoredFile = DiscoverResponse['found'][number];

export interface Listing {
  readonly files: readonly StoredFile[];
  /** Whether other hosts may have newer versions. */
  readonly partial: boolean;
}

interface ListOptions {
  /** Whether to include deleted files. */
  readonly removed?: boolean;
  /** Stop after the first page that has a file. */
  readonly isProbe?: boolean;
}

/** Whether the syntax of an argument says that it is a directory, as in `handbook/` or `.`. */
export const namesDirectory = (text: string): boolean => isPlainPath(text) && isDirectoryPath(text);

/**
 * Returns the address of the directory that an argument names, without a trailing slash.
 * @throws INVALID_ADDRESS, also for a pattern, a content hash or a version selector.
 */
export async function directoryArgument(client: ControlClient, text: string): Promise<string> {
  // An unset shell variable must not select every file, so an empty path is rejected below.
  if (isPlainPath(text) && text !== '') return addressBelow(FILE_ROOT, normalizePath(text));
  return bareAddress(await addressArgument(client, text));
}

async function bareAddress(text: string): Promise<string> {
  // Import lazily, so that commands with a plain path do not load the parser.
  const { series } = await import('../../../ucxl/address.ts');
  const { parseConcrete } = await import('../../../ucxl/parse.ts');
  const { requireBare } = await import('../../../ucxl/select.ts');
  requireExactAddress(text);
  const parsed = parseConcrete(text);
  requireBare(parsed, []);
  return series(parsed);
}

/** Formats a directory with a trailing slash. */
export const directoryName = (directory: string): string =>
  directory === FILE_ROOT ? '/' : `${displayName(directory)}/`;

/** Lists the files in a directory and its subdirectories. */
export const filesBelow = (
  client: ControlClient,
  directory: string,
  options: ListOptions = {},
): Promise<Listing> => listMatches(client, patternBelow(directory), options);

/** Returns the file at an address, if there is one. */
export const fileAt = async (
  client: ControlClient,
  address: string,
  options: ListOptions = {},
): Promise<StoredFile | undefined> => (await listMatches(client, address, options)).files[0];

async function listMatches(
  client: ControlClient,
  address: string,
  { removed, isProbe }: ListOptions,
): Promise<Listing> {
  const files: StoredFile[] = [];
  let partial = false;
  let after: string | undefined;
  do {
    const query = { address, removed: removed ? 'true' : undefined, after };
    const page = await client.invoke('GET /v1/records/discover', { query });
    // A host's announcement has no version, and is not a file.
    files.push(...page.found.filter(({ version }) => version !== null));
    partial ||= page.partial;
    after = page.next ?? undefined;
  } while (after !== undefined && !(isProbe && files.length > 0));
  await requireRequested(
    client,
    address,
    files.map((file) => file.address),
  );
  return { files, partial };
}

/**
 * Checks that the addresses in a response match the requested address or pattern. Otherwise one
 * host of a login could name any file, and another host would decrypt or delete it.
 * @throws BAD_MESSAGE; INVALID_ADDRESS.
 */
export async function requireRequested(
  client: ControlClient,
  requested: string,
  addresses: readonly string[],
): Promise<void> {
  if (!client.login || addresses.length === 0) return;
  const { parse, parseSeries } = await import('../../../ucxl/parse.ts');
  const { matchesPattern } = await import('../../../ucxl/pattern.ts');
  const pattern = parse(requested);
  for (const address of addresses) {
    const found = parseSeries(address);
    // Each host expands `self` to its own agent.
    const isSelf = pattern.agent === 'self' && found.agent.startsWith('n-');
    // This address stands for a bare content hash, so a daemon decrypts any file under it.
    const isBarePin = found.role === 'content' && found.task === 'pinned' && found.path === '';
    if (!isBarePin && matchesPattern(pattern, isSelf ? { ...found, agent: 'self' } : found))
      continue;
    throw new BzzzError('BAD_MESSAGE', `the host sent ${address}, which was not requested`, {
      hint: 'name a host that you trust with --endpoint NAME',
    });
  }
}

/**
 * Returns a file's path relative to a directory that contains it. It has no `..` and no leading
 * slash, whatever the address.
 * @returns undefined if the address is not the encoding of a path.
 */
export function pathBelow(directory: string, address: string): string | undefined {
  // The two can differ before their paths, because the daemon expands `self`.
  const rest = address.split('/').slice(directory.split('/').length).join('/');
  return pathOfAddress(`${FILE_ROOT}/${rest}`)?.replace(/^\.\//, '');
}

/** Returns the directories that contain a path, such as `a` and `a/b` for `a/b/c`. */
export const parentsOf = (path: string): string[] =>
  [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));

export const isDirectory = async (
  client: ControlClient,
  address: string,
  options: ListOptions = {},
): Promise<boolean> =>
  address === FILE_ROOT ||
  (await filesBelow(client, address, { ...options, isProbe: true })).files.length > 0;

/** Returns the directory that an argument names, unless a file has the same path. Never fails. */
export async function onlyDirectory(
  client: ControlClient,
  text: string,
  options: ListOptions = {},
): Promise<string | undefined> {
  try {
    const address = await (isPlainPath(text) ? directoryArgument(client, text) : bareAddress(text));
    const isFound =
      (await isDirectory(client, address, options)) && !(await fileAt(client, address));
    return isFound ? address : undefined;
  } catch {
    // The argument may be a content hash, and a token may lack the scope `read`.
    return undefined;
  }
}

/** Returns the paths among a directory and its parents at which a file is stored. */
export async function filesAbove(client: ControlClient, directory: string): Promise<string[]> {
  const paths = parentsOf(`${pathOfAddress(directory) ?? '.'}/`).filter((path) => path !== '.');
  const found: string[] = [];
  for (const path of paths) {
    if (await fileAt(client, addressBelow(FILE_ROOT, path))) found.push(path);
  }
  return found;
}

/** Returns the hint for a directory, given its name quoted for a shell. */
type DirectoryHint = (quoted: string) => string;

const CHOOSE_FILE: DirectoryHint = (quoted) =>
  `specify one of the files that \`bzzz ls ${quoted}\` lists`;

export const directoryError = (
  code: ErrorCode,
  directory: string,
  hint: DirectoryHint,
): BzzzError =>
  new BzzzError(code, `${directoryName(directory)} is a directory`, {
    why: 'the command needs a single file',
    hint: hint(shellQuote(directoryName(directory))),
  });

/** Returns the error for a directory that contains no files. */
export async function missingDirectory(
  client: ControlClient,
  directory: string,
  code: ErrorCode = 'NOT_FOUND',
): Promise<BzzzError> {
  const name = displayName(directory);
  if (await fileAt(client, directory)) {
    return new BzzzError(code, `${name} is not a directory`, {
      why: 'the path names a file',
      hint: 'remove the trailing slash',
    });
  }
  return new BzzzError(code, `no files found in ${directoryName(directory)}`, {
    why: 'a directory exists only while it contains a file',
    hint: name.includes('*') ? NO_WILDCARDS : 'check the path with `bzzz ls`',
  });
}

/** Whether an error means that an address has no file. */
export const isMissing = (thrown: unknown): boolean =>
  ['NOT_FOUND', 'GONE'].includes(toBzzzError(thrown).code);

/** A user with a permission for `docs/` is refused the file `docs`, whether it exists or not. */
export const mayBeDirectory = (thrown: unknown): boolean =>
  (isMissing(thrown) && toBzzzError(thrown).details.lost !== true) ||
  toBzzzError(thrown).details.scope === 'read';

/**
 * Calls `use` with the address of one file. If the argument turns out to be a directory, the error
 * says so. It keeps the code that scripts expect for a missing file or an invalid path.
 */
export async function withFileArgument<T>(
  client: ControlClient,
  text: string,
  use: (address: string) => Promise<T>,
  hint = CHOOSE_FILE,
): Promise<T> {
  if (namesDirectory(text)) {
    const directory = await directoryArgument(client, text);
    // A token without the scope `read` cannot check.
    throw (await isDirectory(client, directory).catch(() => true))
      ? directoryError('INVALID_ADDRESS', directory, hint)
      : await missingDirectory(client, directory, 'INVALID_ADDRESS');
  }
  const address = await addressArgument(client, text);
  try {
    return await use(address);
  } catch (thrown) {
    const directory = mayBeDirectory(thrown) ? await onlyDirectory(client, address) : undefined;
    throw directory === undefined
      ? thrown
      : directoryError(toBzzzError(thrown).code, directory, hint);
  }
}

/** Returns the address of one file, for a command that also accepts a file that does not exist. */
export async function newFileArgument(
  client: ControlClient,
  text: string,
  hint = CHOOSE_FILE,
): Promise<string> {
  const address = await withFileArgument(client, text, async (found) => found, hint);
  const directory = isPlainPath(text) ? await onlyDirectory(client, text) : undefined;
  if (directory === undefined) return address;
  throw directoryError('INVALID_ADDRESS', directory, hint);
}
