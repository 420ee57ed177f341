/**
 * Database layout of the keyring (this host's list of keys).
 *
 * | row            | content                                                               |
 * | -------------- | --------------------------------------------------------------------- |
 * | `h/<key id>`   | this host's state of the key, with a checksum                         |
 * | `o/<id>/<sid>` | a former state, which describes a retained share                      |
 * | `f/<id>`       | a key or key creator that the operator blocked with `key forget`      |
 * | `g/<key id>`   | a listed key that most other hosts did not supply (listed-names.ts)   |
 * | `k/<key id>`   | the confirmations of the key's changes (key-table.ts)                 |
 * | `q/<key id>`   | the state proofs of a protected key (key-table.ts)                    |
 * | `u/<key id>`   | the hosts that received shares in unfinished reshares (key-table.ts)  |
 * | `x/<key id>`   | the changes that `key trust` or `key recover` removed (key-table.ts)  |
 * | `restored`     | set by a restore; the next startup marks the held keys and clears it  |
 *
 * A state row is written only after its certificate has been verified, so startup checks just the
 * checksum. Rows from a restore or a migration are the exception. Startup therefore verifies every
 * row until it has set the row `keys-verified`, which is in a namespace that is never restored.
 * @module
 */
import { z } from 'zod';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { type HistoryDeps, reopenHistory } from '../certificate/history.ts';
import { keyConfigSchema } from '../key-config.ts';
import { MAX_RETIREMENT_BYTES, openRetirement } from '../legacy/retirement.ts';
import { createEntry, hasAcceptedRules, isHolder, type KeyEntry } from './key-entry.ts';

const STATE = 'h/';
const FORMER = 'o/';
const FORGOTTEN = 'f/';
const RESTORED = 'restored';
const VERIFIED = 'keys-verified';
const ROW_BYTES = 2 * LIMITS.recordBytes;

const stateSchema = z.strictObject({
  v: z.literal(1),
  certificate: field.bytesUpTo(LIMITS.recordBytes),
  createdAtMs: field.uint.nullable(),
  sinceMs: field.uint,
  retirement: field.bytesUpTo(MAX_RETIREMENT_BYTES).nullable(),
  terms: keyConfigSchema,
  knownSinceMs: field.uint,
  reshareEpoch: field.uint.nullable(),
  isShadowed: z.boolean(),
  isRestored: z.boolean(),
  isPortable: z.boolean(),
  needsReview: z.literal(true).exactOptional(),
});
const checksumSchema = z.strictObject({
  body: field.bytesUpTo(ROW_BYTES),
  sha256: field.bytes(32),
});

type Writes = readonly KeyValueOp[];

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

/** @param needsReview applies only to a key's current state on this host, and not to snapshots. */
export function encodeState(entry: KeyEntry, needsReview = false): Uint8Array {
  const { state, reshareEpoch, knownSinceMs, isShadowed, isRestored, isPortable } = entry;
  const body = encode({
    v: 1,
    certificate: entry.certificate,
    createdAtMs: entry.createdAtMs,
    sinceMs: entry.sinceMs,
    retirement: entry.retirement?.envelope ?? null,
    terms: state.config,
    reshareEpoch,
    knownSinceMs,
    isShadowed,
    isRestored,
    isPortable,
    ...(needsReview && { needsReview }),
  });
  return encode({ body, sha256: sha256(body) });
}

const formerRow = ({ key }: KeyEntry): string => `${FORMER}${key.keyId}/${key.sid}`;

export const putFormer = (entry: KeyEntry): Writes => [
  { type: 'put', key: formerRow(entry), value: encodeState(entry) },
];

export const deleteFormer = (entry: KeyEntry): Writes => [{ type: 'del', key: formerRow(entry) }];

export const putEntry = (entry: KeyEntry): Writes => [
  {
    type: 'put',
    key: STATE + entry.key.keyId,
    value: encodeState(entry, !hasAcceptedRules(entry)),
  },
];

export const deleteEntry = (keyId: KeyId): Writes => [{ type: 'del', key: STATE + keyId }];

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

/** Loads all keys. Logs and skips corrupt rows. */
export async function loadKeys(deps: RowDeps): Promise<StoredKeys> {
  const { kv, local, self, log } = deps;
  const isRestored = (await kv.get(RESTORED)) !== undefined;
  const wasVerified = (await local?.get(VERIFIED)) !== undefined;
  const stateDeps = { ...deps, isVerified: wasVerified && !isRestored };
  const entries: KeyEntry[] = [];
  const damaged = new Set<string>();
  const writes: KeyValueOp[] = [];
  for await (const [row, bytes] of kv.entries(STATE)) {
    const entry = skipIfCorrupt(row, log, () => readState(bytes, stateDeps));
    if (entry === undefined) damaged.add(row.slice(STATE.length));
    else if (isRestored && isHolder(entry.key, self)) {
      const marked = { ...entry, isRestored };
      entries.push(marked);
      writes.push(...putEntry(marked));
    } else entries.push(entry);
  }
  if (isRestored) writes.push({ type: 'del', key: RESTORED });
  // A rejected row may have a valid checksum, so it must be verified again until it is replaced.
  const isVerified = stateDeps.isVerified || damaged.size === 0;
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
  return { entries, former, forgotten, damaged };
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
  if (retirement === null) return entry;
  const { by, timeMs } = entry.retirement ?? openRetirement(retirement, entry, deps.clusterId);
  return { ...entry, retirement: { by, timeMs, envelope: retirement } };
}
