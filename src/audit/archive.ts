/**
 * Writes and verifies archives of the audit log, which is a hash chain of rows. An archive is in
 * JSON Lines format, so any tool can read it. The first line identifies the host and the row that
 * precedes the archive. The last line holds a checkpoint: the host's signature over the number and
 * hash of the final row. Verification needs neither a daemon nor a key.
 *
 * The rows that a full log has kept (kept-rows.ts) precede the chain. They have gaps, so the signature
 * covers a separate hash of them.
 * @module
 */
import { z } from 'zod';
import { peerId, time, type ViewOf } from '../base/api-schemas.ts';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { encode } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { ChainVerifier } from './chain.ts';
import {
  archiveAfter,
  type Checkpoint,
  genesisHead,
  hashKept,
  openCheckpoint,
} from './checkpoint.ts';
import { type AuditRow, type Head, head } from './row.ts';
import type { AuditPart, AuditVerified } from './schemas.ts';

const headerSchema = z.object({
  archive: z.literal('bzzz audit'),
  v: z.literal(1),
  peerId,
  clusterId: z.string(),
  begin: head,
});
const trailerSchema = z.object({ sealedAt: time, seal: z.string() });

/** The maximum line length, which bounds memory if the file is not an archive. */
const MAX_LINE_LENGTH = 65_536;
const CHUNK_LENGTH = 262_144;

/** Yields the bytes of an archive, in chunks of whole lines. */
export async function* writeArchive(
  part: AuditPart,
  rows: AsyncIterable<AuditRow>,
): AsyncGenerator<Uint8Array> {
  const { begin, sealedAt, seal, peerId, clusterId } = part;
  let text = '';
  const add = (document: object): void => {
    text += `${JSON.stringify(document)}\n`;
  };
  add({ archive: 'bzzz audit', v: 1, peerId, clusterId, begin } satisfies ViewOf<
    typeof headerSchema
  >);
  for await (const row of rows) {
    add(row);
    if (text.length < CHUNK_LENGTH) continue;
    yield Buffer.from(text);
    text = '';
  }
  add({ sealedAt, seal } satisfies ViewOf<typeof trailerSchema>);
  yield Buffer.from(text);
}

/**
 * Verifies an archive. The result lists the rows that were tampered with.
 * @throws BAD_MESSAGE if it is not an archive, or its signed last line is missing.
 */
export async function verifyArchive(bytes: AsyncIterable<Uint8Array>): Promise<AuditVerified> {
  const lines = linesOf(bytes);
  const { peerId, clusterId, begin } = parse(
    headerSchema,
    (await lines.next()).value,
    'the file is not an audit archive',
  );
  const check = new ChainVerifier(begin, []);
  const kept = { hash: '', rows: 0, first: 0, last: 0 };
  let last: string | undefined;
  for await (const line of lines) {
    if (last !== undefined) {
      const { seq = check.next, bytes } = rowOf(last);
      // Each row is checked at its own position, so that a missing row does not shift later rows.
      if (seq > begin.seq) check.row(seq, bytes);
      else {
        kept.hash = hashKept(kept.hash, bytes);
        kept.rows++;
        kept.first ||= seq;
        kept.last = seq;
      }
    }
    last = line;
  }
  const { seal } = parse(
    trailerSchema,
    last,
    'the archive is truncated: the final signature is missing',
  );
  const cluster = clusterId as ClusterId;
  const signed = openTrailer(
    cluster,
    begin,
    kept.hash,
    new Uint8Array(Buffer.from(seal, 'base64')),
  );
  const origin = genesisHead(cluster, peerId as PeerId);
  const isForeign = begin.seq === 0 && begin.hash !== origin.hash;
  // The signature says nothing about a chain that continues after the signed row.
  if (signed?.signer !== peerId || isForeign || check.next > signed.seq + 1) {
    throw new BzzzError('BAD_MESSAGE', 'the archive was modified after it was written', {
      why: 'its header or its entries do not match the signature',
      hint: 'use another copy of the archive',
    });
  }
  const checked = check.end(signed);
  return {
    valid: checked.faults.length === 0,
    peerId,
    faults: checked.faults,
    rows: kept.rows + checked.rows,
    first: kept.first || checked.first,
    last: checked.rows > 0 ? checked.last : kept.last,
    witnesses: [],
  };
}

/**
 * @returns undefined if the signature is invalid, or is for an archive with another `begin` or `keptHash`.
 */
function openTrailer(
  clusterId: ClusterId,
  begin: Head,
  keptHash: string,
  seal: Uint8Array,
): Checkpoint | undefined {
  try {
    return openCheckpoint(clusterId, seal, { use: archiveAfter(begin, keptHash) });
  } catch {
    // The caller reports the error.
    return undefined;
  }
}

function rowOf(line: string): { readonly seq: number | undefined; readonly bytes: Uint8Array } {
  const row = parseJson(line);
  const { seq } = Object(row);
  return { seq: typeof seq === 'number' ? seq : undefined, bytes: encode(row ?? null) };
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

const NOT_AN_ARCHIVE = 'the file is corrupt or has a different format';
const ARCHIVE_HINT = 'specify a file created by `bzzz audit archive`';

/** @throws BAD_MESSAGE with `message`. */
function parse<S extends z.ZodType>(schema: S, line: string | undefined, message: string) {
  const result = schema.safeParse(parseJson(line ?? ''));
  if (result.success) return result.data;
  throw new BzzzError('BAD_MESSAGE', message, { why: NOT_AN_ARCHIVE, hint: ARCHIVE_HINT });
}

/** @throws BAD_MESSAGE for a line that is too long. */
async function* linesOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string, undefined> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const part of bytes) {
    const lines = (rest + decoder.decode(part, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
    if (rest.length > MAX_LINE_LENGTH) {
      throw new BzzzError('BAD_MESSAGE', 'invalid audit archive: a line is too long', {
        why: NOT_AN_ARCHIVE,
        hint: ARCHIVE_HINT,
      });
    }
  }
  if (rest !== '') yield rest;
  return undefined;
}
