/**
 * The rows of the key ring on disk, and the migration from earlier releases.
 *
 * | row             | content                                                               |
 * | --------------- | --------------------------------------------------------------------- |
 * | `h/<key id>`    | the state of a key, with a checksum                                   |
 * | `c/`, `d/<id>`  | its certificate for earlier releases; `d/` if it has version 3        |
 * | `f/<id>`        | a key, or the creator of keys, that the operator had this host forget |
 * | `restored`      | written by a restore; the next start marks each held key and deletes it |
 *
 * A certificate row becomes the state only if the key has no state row. Otherwise it is evidence
 * like any other, because an earlier release may have changed it by its own rule after a downgrade.
 * @module
 */
import { z } from 'zod';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import { isPortable } from '../certificate/certificate.ts';
import { openChain } from '../certificate/chain.ts';
import {
  advance,
  type HistoryDeps,
  MAX_EPOCH,
  openEvidence,
  reopenHistory,
} from '../certificate/history.ts';
import { compactLinks, epochOf, refuseCertificate } from '../certificate/link.ts';
import { openRetirement, RETIREMENT_BYTES } from '../certificate/retirement.ts';
import { keyConfigSchema } from '../key-config.ts';
import { entryOf, factsFor, isHolder, type KeyEntry } from './key-entry.ts';

const STATE = 'h/';
/** Version 3 has its own prefix, because the first release would treat it as damaged. */
const CERTIFICATE = { first: 'c/', version3: 'd/' } as const;
const FORGOTTEN = 'f/';
const RESTORED = 'restored';
const ROW_BYTES = 2 * LIMITS.recordBytes;

const certificateSchema = z.strictObject({
  v: z.literal(1),
  certificate: field.bytesUpTo(LIMITS.recordBytes),
  createdAtMs: field.uint.nullable(),
  sinceMs: field.uint,
  retirement: field.bytesUpTo(RETIREMENT_BYTES).nullable(),
});
const stateSchema = certificateSchema.extend({
  terms: keyConfigSchema,
  knownSinceMs: field.uint,
  reshareEpoch: field.uint.nullable(),
  isShadowed: z.boolean(),
  isRestored: z.boolean(),
  isPortable: z.boolean(),
});
const checksumSchema = z.strictObject({
  body: field.bytesUpTo(ROW_BYTES),
  sha256: field.bytes(32),
});

type Writes = Parameters<KeyValue['batch']>[0];

export interface RowDeps extends HistoryDeps {
  readonly kv: KeyValue;
  readonly self: PeerId;
  readonly logger: Logger;
}

/** Notes that the rows came from a backup. @param kv the namespace of the key ring. */
export const markKeysRestored = (kv: KeyValue): Promise<void> =>
  kv.put(RESTORED, new Uint8Array(1));

/** The writes that store an entry. A certificate that older hosts would misread is left out. */
export function putEntry(entry: KeyEntry): Writes {
  const { key, state, certificate, createdAtMs, sinceMs } = entry;
  const { knownSinceMs, isShadowed, isRestored, isPortable } = entry;
  const retirement = entry.retirement?.envelope ?? null;
  const common = { v: 1, certificate, createdAtMs, sinceMs, retirement };
  const body = encode({
    ...common,
    terms: state.terms,
    reshareEpoch: entry.reshareEpoch,
    knownSinceMs,
    isShadowed,
    isRestored,
    isPortable,
  });
  const value = encode({ body, sha256: sha256(body) });
  const put = { type: 'put', key: STATE + key.keyId, value } as const;
  const { first, version3 } = CERTIFICATE;
  // An outdated certificate must not stay either: it would bring back earlier rules.
  if (!isPortable) {
    return [
      put,
      { type: 'del', key: first + key.keyId },
      { type: 'del', key: version3 + key.keyId },
    ];
  }
  const [row, other] = entry.isVersion3 ? [version3, first] : [first, version3];
  return [
    put,
    { type: 'put', key: row + key.keyId, value: encode(common) },
    { type: 'del', key: other + key.keyId },
  ];
}

export const deleteEntry = (keyId: KeyId): Writes =>
  [STATE, ...Object.values(CERTIFICATE)].map((prefix) => ({ type: 'del', key: prefix + keyId }));

/** The write that blocks or unblocks a key id or a creator. */
export const setForgotten = (id: string, isForgotten: boolean): Writes => [
  isForgotten
    ? { type: 'put', key: FORGOTTEN + id, value: new Uint8Array(1) }
    : { type: 'del', key: FORGOTTEN + id },
];

export interface StoredKeys {
  readonly entries: readonly KeyEntry[];
  /** Key ids and peer ids. */
  readonly forgotten: Set<string>;
  /** Key ids that have a state row, which is damaged. */
  readonly damaged: ReadonlySet<string>;
}

/** Reads all rows and migrates those of earlier releases. Damaged rows are logged and left out. */
export async function loadKeys(deps: RowDeps): Promise<StoredKeys> {
  const { kv, self, logger } = deps;
  const stored = new Map<string, KeyEntry>();
  const damaged = new Set<string>();
  for await (const [row, bytes] of kv.entries(STATE)) {
    const entry = unlessDamaged(row, logger, () => readState(bytes, deps));
    if (entry === undefined) damaged.add(row.slice(STATE.length));
    else stored.set(entry.key.keyId, entry);
  }
  const entries = new Map(stored);
  // Version 3 first: if both rows exist, the other one was written later, by a release that
  // knows nothing of consents.
  for (const prefix of [CERTIFICATE.version3, CERTIFICATE.first]) {
    for await (const [row, bytes] of kv.entries(prefix)) {
      const known = entries.get(row.slice(prefix.length));
      const entry = unlessDamaged(row, logger, () => readCertificate(bytes, known, deps));
      if (entry !== undefined) entries.set(entry.key.keyId, entry);
    }
  }
  const isRestored = (await kv.get(RESTORED)) !== undefined;
  const all = [...entries.values()].map((entry) => {
    // A state that was rebuilt from a certificate row may be as outdated as a backup.
    const isDoubtful = isRestored || damaged.has(entry.key.keyId);
    return isDoubtful && isHolder(entry.key, self) ? { ...entry, isRestored: true } : entry;
  });
  const writes = all.filter((entry) => entry !== stored.get(entry.key.keyId)).flatMap(putEntry);
  if (isRestored) writes.push({ type: 'del', key: RESTORED });
  if (writes.length > 0) {
    await kv.batch(writes, { sync: true }).catch((error: unknown) => {
      // A full disk must not stop the daemon. The next start derives the same entries again.
      logger.error(
        { error: errorText(error), hint: CHECK_DISK },
        'could not store the state of keys',
      );
    });
  }
  const forgotten = new Set<string>();
  for await (const [row] of kv.entries(FORGOTTEN)) forgotten.add(row.slice(FORGOTTEN.length));
  return { entries: all, forgotten, damaged };
}

function unlessDamaged(row: string, logger: Logger, read: () => KeyEntry): KeyEntry | undefined {
  try {
    return read();
  } catch (error) {
    // Any member can send the certificate again, and the other keys still work.
    logger.error(
      { row, error: errorText(error), hint: CHECK_DISK },
      'what this host knows of a key was damaged on the disk; it asks the other members',
    );
    return undefined;
  }
}

function readState(bytes: Uint8Array, deps: HistoryDeps): KeyEntry {
  const { body, sha256: checksum } = decode('key', checksumSchema, bytes, ROW_BYTES);
  if (!equalBytes(sha256(body), checksum)) {
    throw new BzzzError('STORE_CORRUPT', 'the stored state of a key has a wrong checksum');
  }
  const {
    v: _v,
    certificate,
    terms,
    retirement,
    ...facts
  } = decode('key', stateSchema, body, ROW_BYTES);
  const entry = entryOf(reopenHistory(certificate, terms, deps), {
    ...facts,
    retirement: undefined,
  });
  return withStatement(entry, retirement, deps);
}

function readCertificate(
  bytes: Uint8Array,
  known: KeyEntry | undefined,
  deps: HistoryDeps,
): KeyEntry {
  const row = decode('key', certificateSchema, bytes, ROW_BYTES);
  const { certificate, createdAtMs, sinceMs } = row;
  if (known !== undefined) {
    const isNew = !equalBytes(known.certificate, certificate);
    const state = isNew ? advance(known.state, openEvidence(certificate, deps), deps) : known.state;
    const entry =
      state === known.state
        ? known
        : entryOf(state, {
            ...factsFor(state, known),
            sinceMs,
            isPortable: isPortable(state, deps),
          });
    return entry.retirement === undefined ? withStatement(entry, row.retirement, deps) : entry;
  }
  const evidence = openEvidence(certificate, deps);
  if (evidence.links.some((link) => epochOf(link) > MAX_EPOCH))
    refuseCertificate('its epoch is too high');
  const state = { ...openChain(evidence, deps), links: compactLinks(evidence.links) };
  const entry = entryOf(state, {
    createdAtMs,
    sinceMs,
    knownSinceMs: createdAtMs ?? sinceMs,
    reshareEpoch: null,
    isShadowed: false,
    isRestored: false,
    isPortable: isPortable(state, deps),
    retirement: undefined,
  });
  return withStatement(entry, row.retirement, deps);
}

/** Adds a stored retirement statement, which is how the first release retired a key. */
function withStatement(entry: KeyEntry, envelope: Uint8Array | null, deps: HistoryDeps): KeyEntry {
  if (envelope === null) return entry;
  const retirement = entry.retirement ?? openRetirement(envelope, entry, deps.clusterId);
  return { ...entry, retirement: { ...retirement, envelope } };
}
