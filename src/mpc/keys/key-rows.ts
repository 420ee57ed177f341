/**
 * Database layout of the keyring (this host's list of keys), and migration from earlier releases.
 * Those releases stored only a key's certificate, its signed public record.
 *
 * | row            | content                                                               |
 * | -------------- | --------------------------------------------------------------------- |
 * | `h/<key id>`   | this host's state of the key, with a checksum                         |
 * | `o/<id>/<sid>` | a former state, which describes a retained share                      |
 * | `c/`, `d/<id>` | the key's certificate, for earlier releases; `d/` if it has version 3 |
 * | `f/<id>`       | a key or key creator that the operator blocked with `key forget`      |
 * | `g/<key id>`   | a listed key that most other hosts did not supply (listed-names.ts)   |
 * | `k/<key id>`   | the confirmations of the key's changes (key-table.ts)                 |
 * | `q/<key id>`   | the state proofs of a protected key (key-table.ts)                    |
 * | `r/<key id>`   | set while the rules from a snapshot need a review                     |
 * | `u/<key id>`   | the hosts that received shares in unfinished reshares (key-table.ts)  |
 * | `x/<key id>`   | the changes that `key trust` or `key recover` removed (key-table.ts)  |
 * | `restored`     | set by a restore; the next startup marks the held keys and clears it  |
 *
 * A certificate row becomes the key's state only if there is no state row. Otherwise the
 * certificate is validated as if it came from a peer, because after a downgrade an earlier release
 * may have updated it with weaker checks.
 *
 * A state row is written only after its certificate has been verified, so startup checks just the
 * checksum. Rows from a backup are the exception, and an earlier release restores them without
 * setting `restored`. Startup therefore verifies every row until it has set the row `keys-verified`,
 * which is in a namespace that no release backs up.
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
import { isFrostSuite } from '../../threshold/suite-names.ts';
import { isPortable } from '../certificate/certificate.ts';
import { openChain } from '../certificate/chain.ts';
import {
  advance,
  type HistoryDeps,
  MAX_EPOCH,
  openEvidence,
  reopenHistory,
} from '../certificate/history.ts';
import { compactLinks, epochOf, rejectCertificate } from '../certificate/link.ts';
import { MAX_RETIREMENT_BYTES, openRetirement } from '../certificate/retirement.ts';
import { keyConfigSchema } from '../key-config.ts';
import { createEntry, isHolder, type KeyEntry, nextMetadata } from './key-entry.ts';

const STATE = 'h/';
const FORMER = 'o/';
/**
 * Certificates of format version 3 have their own prefix, because the first release would treat
 * such a row as corrupt.
 */
const CERTIFICATE = { first: 'c/', version3: 'd/' } as const;
const FORGOTTEN = 'f/';
const NEEDS_REVIEW = 'r/';
const RESTORED = 'restored';
const VERIFIED = 'keys-verified';
const ROW_BYTES = 2 * LIMITS.recordBytes;

const certificateSchema = z.strictObject({
  v: z.literal(1),
  certificate: field.bytesUpTo(LIMITS.recordBytes),
  createdAtMs: field.uint.nullable(),
  sinceMs: field.uint,
  retirement: field.bytesUpTo(MAX_RETIREMENT_BYTES).nullable(),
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
  /** A namespace that is not backed up. Without it, every startup verifies all certificates. */
  readonly local?: KeyValue;
  readonly self: PeerId;
  readonly log: Logger;
}

/**
 * Records that the rows were restored from a backup.
 * @param kv the keyring's namespace.
 */
export const markKeysRestored = (kv: KeyValue): Promise<void> =>
  kv.put(RESTORED, new Uint8Array(1));

/**
 * Stores an empty state for a key whose share has outlived its state. It reads as corrupt, so the
 * state that a peer supplies must be confirmed before the share is used.
 */
export async function markStateLost(kv: KeyValue, keyId: KeyId): Promise<void> {
  if ((await kv.get(STATE + keyId)) === undefined) await kv.put(STATE + keyId, new Uint8Array(1));
}

const certificateFields = (entry: KeyEntry): object => ({
  v: 1,
  certificate: entry.certificate,
  createdAtMs: entry.createdAtMs,
  sinceMs: entry.sinceMs,
  retirement: entry.retirement?.envelope ?? null,
});

export function encodeState(entry: KeyEntry): Uint8Array {
  const { state, reshareEpoch, knownSinceMs, isShadowed, isRestored, isPortable } = entry;
  const body = encode({
    ...certificateFields(entry),
    terms: state.config,
    reshareEpoch,
    knownSinceMs,
    isShadowed,
    isRestored,
    isPortable,
  });
  return encode({ body, sha256: sha256(body) });
}

const formerRow = ({ key }: KeyEntry): string => `${FORMER}${key.keyId}/${key.sid}`;

export const putFormer = (entry: KeyEntry): Writes => [
  { type: 'put', key: formerRow(entry), value: encodeState(entry) },
];

export const deleteFormer = (entry: KeyEntry): Writes => [{ type: 'del', key: formerRow(entry) }];

/** The mark has its own row, because earlier releases reject unknown fields in a state. */
function reviewWrites({ key: { keyId }, needsReview, isRestored }: KeyEntry): Writes {
  if (!needsReview) return [];
  const key = NEEDS_REVIEW + keyId;
  return [isRestored ? { type: 'put', key, value: new Uint8Array(1) } : { type: 'del', key }];
}

/**
 * Returns the writes that store an entry. Omits the certificate row if older releases would misread
 * the certificate, or do not know its suite or format version.
 */
export function putEntry(entry: KeyEntry): Writes {
  const { key, isPortable, isCompacted } = entry;
  const put = { type: 'put', key: STATE + key.keyId, value: encodeState(entry) } as const;
  const { first, version3 } = CERTIFICATE;
  // Delete the previous certificate row too, or a downgrade would bring back the key's earlier
  // rules.
  if (!isPortable || isCompacted || !isFrostSuite(key.suite)) {
    return [
      put,
      ...reviewWrites(entry),
      { type: 'del', key: first + key.keyId },
      { type: 'del', key: version3 + key.keyId },
    ];
  }
  const [row, other] = entry.isVersion3 ? [version3, first] : [first, version3];
  return [
    put,
    ...reviewWrites(entry),
    { type: 'put', key: row + key.keyId, value: encode(certificateFields(entry)) },
    { type: 'del', key: other + key.keyId },
  ];
}

export const deleteEntry = (keyId: KeyId): Writes =>
  [STATE, NEEDS_REVIEW, ...Object.values(CERTIFICATE)].map((prefix) => ({
    type: 'del',
    key: prefix + keyId,
  }));

/** Returns the write that blocks or unblocks a key id or a creator. */
export const setForgotten = (id: string, isForgotten: boolean): Writes => [
  isForgotten
    ? { type: 'put', key: FORGOTTEN + id, value: new Uint8Array(1) }
    : { type: 'del', key: FORGOTTEN + id },
];

export interface StoredKeys {
  readonly entries: readonly KeyEntry[];
  /** The former states of all keys. See `Keyring.formerStates`. */
  readonly former: readonly KeyEntry[];
  /** Blocked key ids and creators' peer ids. */
  readonly forgotten: Set<string>;
  /** Ids of the keys whose state row is corrupt. */
  readonly damaged: ReadonlySet<string>;
}

/** Loads all keys and migrates rows from earlier releases. Logs and skips corrupt rows. */
export async function loadKeys(deps: RowDeps): Promise<StoredKeys> {
  const { kv, local, self, log } = deps;
  const isRestored = (await kv.get(RESTORED)) !== undefined;
  const wasVerified = (await local?.get(VERIFIED)) !== undefined;
  const stateDeps = { ...deps, isVerified: wasVerified && !isRestored };
  const stored = new Map<string, KeyEntry>();
  const damaged = new Set<string>();
  for await (const [row, bytes] of kv.entries(STATE)) {
    const entry = skipIfCorrupt(row, log, () => readState(bytes, stateDeps));
    if (entry === undefined) damaged.add(row.slice(STATE.length));
    else stored.set(entry.key.keyId, entry);
  }
  for await (const [row] of kv.entries(NEEDS_REVIEW)) {
    const entry = stored.get(row.slice(NEEDS_REVIEW.length));
    if (entry !== undefined) stored.set(entry.key.keyId, { ...entry, needsReview: true });
  }
  const entries = new Map(stored);
  // Read `d/` before `c/`. If both rows exist, the `c/` row is newer, because only a downgraded
  // release writes it without deleting the `d/` row.
  for (const prefix of [CERTIFICATE.version3, CERTIFICATE.first]) {
    for await (const [row, bytes] of kv.entries(prefix)) {
      const known = entries.get(row.slice(prefix.length));
      const entry = skipIfCorrupt(row, log, () => readCertificate(bytes, known, deps));
      if (entry !== undefined) entries.set(entry.key.keyId, entry);
    }
  }
  const all = [...entries.values()].map((entry) => {
    // A state rebuilt from a certificate row may be outdated, so treat it like a restored backup.
    const mayBeOutdated = isRestored || damaged.has(entry.key.keyId);
    return mayBeOutdated && isHolder(entry.key, self) ? { ...entry, isRestored: true } : entry;
  });
  const writes = all.filter((entry) => entry !== stored.get(entry.key.keyId)).flatMap(putEntry);
  if (isRestored) writes.push({ type: 'del', key: RESTORED });
  // A rejected row may have a valid checksum, so it must be verified again until it is replaced.
  const isVerified = stateDeps.isVerified || [...damaged].every((id) => entries.has(id));
  try {
    if (wasVerified && !isVerified)
      await local?.batch([{ type: 'del', key: VERIFIED }], { sync: true });
    if (writes.length > 0) await kv.batch(writes, { sync: true });
    if (isVerified && !wasVerified) await local?.put(VERIFIED, new Uint8Array(1));
  } catch (error) {
    // A full disk must not stop the daemon. The next startup derives the same entries again.
    log.error({ error: errorText(error), hint: CHECK_DISK }, 'failed to store key state');
  }
  const forgotten = new Set<string>();
  for await (const [row] of kv.entries(FORGOTTEN)) forgotten.add(row.slice(FORGOTTEN.length));
  const former: KeyEntry[] = [];
  for await (const [row, bytes] of kv.entries(FORMER)) {
    // These rows are rare, so they are verified at every startup.
    const entry = skipIfCorrupt(row, log, () => readState(bytes, deps));
    if (entry !== undefined) former.push(entry);
  }
  return { entries: all, former, forgotten, damaged };
}

function skipIfCorrupt(row: string, log: Logger, read: () => KeyEntry): KeyEntry | undefined {
  try {
    return read();
  } catch (error) {
    // Not fatal: any member can send the certificate again, and the other keys still work.
    log.error(
      { row, error: errorText(error), hint: CHECK_DISK },
      'key state on disk is corrupt; fetching it again from other hosts',
    );
    return undefined;
  }
}

export function readState(bytes: Uint8Array, deps: HistoryDeps): KeyEntry {
  const { body, sha256: checksum } = decode('key', checksumSchema, bytes, ROW_BYTES);
  if (!equalBytes(sha256(body), checksum)) {
    throw new BzzzError('STORE_CORRUPT', 'checksum mismatch in stored key state');
  }
  const {
    v: _v,
    certificate,
    terms,
    retirement,
    ...metadata
  } = decode('key', stateSchema, body, ROW_BYTES);
  const entry = createEntry(reopenHistory(certificate, terms, deps), {
    ...metadata,
    retirement: undefined,
  });
  return withRetirementStatement(entry, retirement, deps);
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
        : createEntry(state, {
            ...nextMetadata(state, known),
            sinceMs,
            isPortable: isPortable(state, deps),
          });
    return entry.retirement === undefined
      ? withRetirementStatement(entry, row.retirement, deps)
      : entry;
  }
  const evidence = openEvidence(certificate, deps);
  if (evidence.links.some((link) => epochOf(link) > MAX_EPOCH))
    rejectCertificate('the epoch is out of range');
  const state = { ...openChain(evidence, deps), links: compactLinks(evidence.links) };
  const entry = createEntry(state, {
    createdAtMs,
    sinceMs,
    knownSinceMs: createdAtMs ?? sinceMs,
    reshareEpoch: null,
    isShadowed: false,
    isRestored: false,
    isPortable: isPortable(state, deps),
    retirement: undefined,
  });
  return withRetirementStatement(entry, row.retirement, deps);
}

/**
 * Adds a stored retirement statement: the signed message with which a single host retired a key in
 * the first release.
 */
function withRetirementStatement(
  entry: KeyEntry,
  envelope: Uint8Array | null,
  deps: HistoryDeps,
): KeyEntry {
  if (envelope === null) return entry;
  const retirement = entry.retirement ?? openRetirement(envelope, entry, deps.clusterId);
  return { ...entry, retirement: { ...retirement, envelope } };
}
