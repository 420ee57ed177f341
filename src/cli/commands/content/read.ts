/**
 * Reads content from the daemon for the commands that need it. Content that was encrypted for this
 * host is decrypted transparently.
 * @module
 */
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { PeerId } from '../../../base/brands.ts';
import { ChunkReader } from '../../../base/chunk-reader.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { pinSelector } from '../../../base/pinned-address.ts';
import { CONFLICTS_HEADER, SIZE_HEADER, TYPE_HEADER } from '../../../frontends/http/body.ts';
import type { RecordResponse } from '../../../schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName, withSelector } from '../../terminal/file-arguments.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';
import type { ClientCall } from '../../terminal/routes.ts';

export interface ContentQuery {
  readonly address: string;
  readonly fast?: string | undefined;
}

export interface ReadFlags {
  readonly stale?: boolean;
  readonly consistent?: boolean;
}

export const STALE = [
  '--stale',
  "Accept this host's copy, which needs no quorum and may be out of date",
] as const;

export const CONSISTENT = [
  '--consistent',
  'Require a quorum even if the host is set to work offline',
] as const;

/** Returns a client whose reads of files obey the flags. @throws BAD_USAGE. */
export async function readingClient(
  context: Context,
  { stale, consistent }: ReadFlags,
): Promise<ControlClient> {
  if (consistent) refuseOptions({ stale }, 'with --consistent');
  const client = await context.client({ waitForStart: true });
  return stale || consistent ? client.withConsistency(!stale) : client;
}

/** For a command that finds conflicts in a listing. The daemon refuses the read of a single file. */
export const conflictError = (address: string, conflicts: number, option: string): BzzzError =>
  new BzzzError(
    'CONFLICT',
    `${displayName(address)} has ${counted(conflicts + 1, 'conflicting version')}`,
    {
      hint: `list them with \`bzzz history\`, and choose one with ${option} or merge them with \`bzzz edit\``,
      details: { conflicts },
    },
  );

/**
 * Warns if the version that was read has conflicting versions.
 * @returns the fields for the command's JSON result.
 */
export function reportConflicts(
  context: Context,
  address: string,
  conflicts: number | undefined,
): { readonly conflicts?: number; readonly warnings?: readonly string[] } {
  if (conflicts === undefined) return {};
  const warnings = [
    `${address} has ${counted(conflicts + 1, 'conflicting version')}; \`bzzz history\` lists all versions, and \`bzzz edit\` merges them`,
  ];
  context.warn(warnings);
  return { conflicts, warnings };
}

/**
 * Loads the encryption code lazily, because importing it takes as long as the rest of a command.
 */
export const loadEncryption = () => import('./encryption.ts');

/**
 * Streams the content at an address or pin (a content hash).
 * @param asStored if true, encrypted content is not decrypted.
 * @throws NOT_A_READER, BAD_MESSAGE if the content is corrupt, or the errors of
 * `ControlClient.octets`.
 */
export async function* streamContent(
  client: ControlClient,
  query: ContentQuery,
  asStored = false,
): AsyncGenerator<Uint8Array> {
  yield* (await openContent(client, query, asStored)).parts;
}

interface OpenContent {
  /** The media type of the stored bytes. */
  readonly type: string | undefined;
  readonly isEncrypted: boolean;
  /** The number of conflicting versions, if there are any. */
  readonly conflicts: number | undefined;
  /** A part is valid only until the next one is requested. */
  readonly parts: AsyncIterable<Uint8Array>;
  /** Call it unless `parts` is read. */
  close(): Promise<void>;
}

/**
 * Like {@link streamContent}, but also returns the type. One request fetches both, because two
 * requests could see different versions.
 * @param onProgress receives the number of stored bytes that have arrived, and their total.
 */
export async function openContent(
  client: ControlClient,
  query: ContentQuery,
  asStored = false,
  onProgress?: (bytes: number, total: number | undefined) => void,
): Promise<OpenContent> {
  let type: string | undefined;
  let total: number | undefined;
  let conflicts: number | undefined;
  const call: ClientCall = {
    query: { ...query },
    onHeaders: (headers) => {
      type = headers[TYPE_HEADER]?.toString();
      total = Number(headers[SIZE_HEADER]) || undefined;
      conflicts = Number(headers[CONFLICTS_HEADER]) || undefined;
    },
  };
  async function* stored(): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const part of client.octets('GET', '/v1/records/content', call)) {
      // The first part may end a search, whose message must not follow a progress line.
      if (bytes > 0) onProgress?.(bytes + part.length, total);
      bytes += part.length;
      yield part;
    }
  }
  const content = new ChunkReader(stored());
  // The headers, which carry the type, arrive before the first byte.
  await content.peek(1);
  const isEncrypted = type === ENCRYPTED_TYPE;
  const parts =
    asStored || !isEncrypted
      ? content.rest()
      : (await loadEncryption()).decryptStream(client, query.address, content);
  return { type, isEncrypted, conflicts, parts, close: () => content.close() };
}

/**
 * Reads all chunks of the content at an address or pin. Throws the same errors as
 * {@link streamContent}.
 */
export const readContent = (client: ControlClient, address: string): Promise<Uint8Array[]> =>
  collectChunks(streamContent(client, { address }));

/**
 * Returns an address that selects the content with hash `pin` at `address`. A read of this address
 * decrypts only content that was written for `address`. A read of a bare pin lacks that check, so
 * use a bare pin only if the user typed it.
 */
export const withPin = (address: string, pin: string): string =>
  withSelector(address, pinSelector(pin));

/**
 * Reads one version of a file, which is empty if it is a deletion. The content is decrypted only if
 * the version has the encrypted type and was written for this address.
 * @param onReaders receives the readers of an encrypted version. They come from the same bytes as
 * the text, so decryption authenticates them. A second request could return a forged list.
 */
export async function readVersion(
  client: ControlClient,
  address: string,
  { pin, type }: { readonly pin: string | null; readonly type: string },
  onReaders?: (readers: readonly PeerId[]) => void,
): Promise<Buffer> {
  if (pin === null) return Buffer.alloc(0);
  const query = { address: withPin(address, pin) };
  const { parts, isEncrypted } = await openContent(client, query, true);
  const stored = await collectChunks(parts);
  if (type !== ENCRYPTED_TYPE) return Buffer.concat(stored);
  const { decryptStream, readersIn } = await loadEncryption();
  const content = () => new ChunkReader(Readable.from(stored));
  const text = isEncrypted
    ? await collectChunks(decryptStream(client, query.address, content()))
    : stored;
  onReaders?.(await readersIn(content()));
  return Buffer.concat(text);
}

/** Collects a stream in memory. */
export async function collectChunks(parts: AsyncIterable<Uint8Array>): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  for await (const one of parts) chunks.push(Buffer.from(one));
  return chunks;
}

/** Compares two streams in constant memory. The second is opened when the first has ended. */
export const isSameStream = async (
  first: AsyncIterable<Uint8Array>,
  second: () => AsyncIterable<Uint8Array>,
): Promise<boolean> => (await hashOf(first)) === (await hashOf(second()));

async function hashOf(parts: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256');
  for await (const part of parts) hash.update(part);
  return hash.digest('hex');
}

/** Returns the response for `get --json`. Throws the same errors as {@link streamContent}. */
export async function readRecord(
  client: ControlClient,
  query: ContentQuery,
  asStored = false,
): Promise<RecordResponse> {
  const record = await client.invoke('GET /v1/records/get', {
    query: { ...query },
  });
  if (asStored || record.type !== ENCRYPTED_TYPE) return record;
  return (await loadEncryption()).decryptRecord(client, query.address, record);
}

/**
 * Returns the members that can decrypt a content, or undefined if it is unavailable. The list is
 * not authenticated, so with a login, never encrypt for it.
 */
export async function readersOf(
  client: ControlClient,
  address: string,
): Promise<readonly PeerId[] | undefined> {
  const { readersIn } = await loadEncryption();
  const query = { address };
  return readersIn(new ChunkReader(client.octets('GET', '/v1/records/content', { query }))).catch(
    // The hosts that store the content may be offline. Callers can still report their other
    // results.
    () => undefined,
  );
}
