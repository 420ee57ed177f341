/**
 * Archives of the audit log: one JSON document a line, so that any tool can read them. The first
 * line says whose log it is and what comes before; the last one has the signature on the end.
 * Reading needs no daemon and no key.
 * @module
 */
import { z } from 'zod';
import { peerId, time, type ViewOf } from '../base/api-schemas.ts';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { encode } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { ChainCheck } from './chain.ts';
import type { AuditPart, AuditVerified } from './documents.ts';
import { type AuditRow, type Head, head } from './row.ts';
import { archiveAfter, beginningOf, openSeal, type Seal } from './seal.ts';

const first = z.object({
  archive: z.literal('bzzz audit'),
  v: z.literal(1),
  peerId,
  clusterId: z.string(),
  begin: head,
});
const end = z.object({ sealedAt: time, seal: z.string() });

/** Longest line, for files that are none of ours. */
const LINE = 65_536;
const PART = 262_144;

/** The lines of an archive, in pieces of some size. */
export async function* archiveOf(
  part: AuditPart,
  rows: AsyncIterable<AuditRow>,
): AsyncGenerator<Uint8Array> {
  const { begin, sealedAt, seal, peerId, clusterId } = part;
  let text = '';
  const add = (document: object): void => {
    text += `${JSON.stringify(document)}\n`;
  };
  add({ archive: 'bzzz audit', v: 1, peerId, clusterId, begin } satisfies ViewOf<typeof first>);
  for await (const row of rows) {
    add(row);
    if (text.length < PART) continue;
    yield Buffer.from(text);
    text = '';
  }
  add({ sealedAt, seal } satisfies ViewOf<typeof end>);
  yield Buffer.from(text);
}

/**
 * Checks an archive. The answer names each line that was changed.
 * @throws BAD_MESSAGE when it is no archive, or lacks its last line with the signature.
 */
export async function verifyArchive(bytes: AsyncIterable<Uint8Array>): Promise<AuditVerified> {
  const lines = linesOf(bytes);
  const { peerId, clusterId, begin } = parse(first, (await lines.next()).value, 'no audit archive');
  const check = new ChainCheck(begin, []);
  let last: string | undefined;
  for await (const line of lines) {
    if (last !== undefined) addLine(check, last);
    last = line;
  }
  const { seal } = parse(end, last, 'the archive was cut: it lacks the signature at its end');
  const cluster = clusterId as ClusterId;
  const signed = openEnd(cluster, begin, new Uint8Array(Buffer.from(seal, 'base64')));
  const origin = beginningOf(cluster, peerId as PeerId);
  if (signed?.signer !== peerId || (begin.seq === 0 && begin.hash !== origin.hash)) {
    throw new BzzzError('BAD_MESSAGE', 'the archive was changed after it was written', {
      why: 'its first line is not the one that was signed',
      hint: 'use another copy of it',
    });
  }
  const checked = check.end(signed);
  return { valid: checked.faults.length === 0, peerId, ...checked, witnesses: [] };
}

/** @returns undefined for a signature on other lines, or on those after another `begin`. */
function openEnd(clusterId: ClusterId, begin: Head, seal: Uint8Array): Seal | undefined {
  try {
    return openSeal(clusterId, seal, { use: archiveAfter(begin) });
  } catch {
    // The caller says what is wrong with the file.
    return undefined;
  }
}

/** A line stands where its number says, so that one that is missing moves no other. */
function addLine(check: ChainCheck, line: string): void {
  const row = documentOf(line);
  const seq = typeof row === 'object' && row !== null && 'seq' in row ? row.seq : undefined;
  check.row(typeof seq === 'number' ? seq : check.next, encode(row ?? null));
}

function documentOf(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

const NO_ARCHIVE = 'the file was altered, or is something else';
const GIVE_ARCHIVE = 'give a file that `bzzz audit archive` wrote';

/** @throws BAD_MESSAGE with `what`. */
function parse<S extends z.ZodType>(schema: S, line: string | undefined, what: string) {
  const result = schema.safeParse(documentOf(line ?? ''));
  if (result.success) return result.data;
  throw new BzzzError('BAD_MESSAGE', what, { why: NO_ARCHIVE, hint: GIVE_ARCHIVE });
}

/** @throws BAD_MESSAGE for a line that no archive has. */
async function* linesOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string, undefined> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const part of bytes) {
    const lines = (rest + decoder.decode(part, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
    if (rest.length > LINE) {
      throw new BzzzError('BAD_MESSAGE', 'no audit archive: a line is too long', {
        why: NO_ARCHIVE,
        hint: GIVE_ARCHIVE,
      });
    }
  }
  if (rest !== '') yield rest;
  return undefined;
}
