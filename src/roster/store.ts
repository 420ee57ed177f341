/**
 * Persists the roster, the cluster's signed membership log. Every write is synced, so a node never
 * forgets an entry that it has signed or sent to others. The genesis is the record that created the
 * cluster, and each later entry starts a new epoch. A recovery is an entry with which operators
 * replace the voters after a majority of them is lost.
 *
 * | key           | value                                                               |
 * | ------------- | ------------------------------------------------------------------- |
 * | genesis       | the genesis                                                         |
 * | checkpoint    | an entry that the log must contain, named in this host's invitation |
 * | entry/<epoch> | an entry; the epoch is padded to ten digits so that keys sort       |
 * | signed        | the last entry that this node signed as the sole voter              |
 * | consent       | the recovery to which the operator has consented: {voters, prev}    |
 * | past-consents | hashes of earlier consents, whose signatures may still be in use    |
 * | rollback      | the last completed rollback (rollback.ts)                           |
 * | rolling-back  | the pending rollback. The entries that it undoes are still stored   |
 * @module
 */
import { z } from 'zod';
import type { Epoch } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import {
  type Chain,
  type Checkpoint,
  createChain,
  extendChain,
  hashAt,
  type Rollback,
  rollBack,
  withRollback,
} from './chain.ts';
import { decodeEntry, type Entry } from './entry.ts';
import { rosterField } from './fields.ts';
import { decodeGenesis, type Genesis } from './genesis.ts';
import type { Consent } from './recovery-rules.ts';
import { MAX_RETRACTED } from './rollback.ts';

const checkpointSchema = z.strictObject({ epoch: field.epoch, head: rosterField.hash });
const CHECKPOINT_BYTES = 256;
const consentSchema = z.strictObject({
  voters: z.array(rosterField.peerId).min(1).max(LIMITS.parties),
  prev: rosterField.hash,
});
const CONSENT_BYTES = 2_048;
export const MAX_PAST_CONSENTS = 64;
const pastConsentsSchema = z.array(field.hash<string>()).max(MAX_PAST_CONSENTS);
const hosts = z.array(field.peerId).max(LIMITS.rosterMembers);
const rollbackSchema = z.strictObject({
  epoch: field.epoch,
  voters: hosts,
  without: hosts,
  readmit: hosts,
  dropped: z
    .array(z.strictObject({ peerId: field.peerId, name: rosterField.memberName.exactOptional() }))
    .max(LIMITS.rosterMembers),
  serial: field.uint,
  retracted: z.array(rosterField.hash).max(MAX_RETRACTED),
  restore: z.enum(['waiting', 'ready']).exactOptional(),
});
const ROLLBACK_BYTES = 131_072;
/** Entries are verified in batches of this size while loading, to bound memory use. */
const LOAD_BATCH = 256;

const entryKey = (epoch: number): string => `entry/${String(epoch).padStart(10, '0')}`;

export interface RosterSource {
  /** Required at a node's first start. Later it is optional, but must match the stored genesis. */
  readonly genesis?: Uint8Array;
  readonly checkpoint?: Checkpoint;
}

export interface LoadedRoster {
  readonly chain: Chain;
  /** The last entry that this node signed. It may not be in the chain yet. */
  readonly signed: Entry | undefined;
  readonly consent: Consent | undefined;
  readonly pastConsents: readonly string[];
}

/** One atomic write. */
export interface RosterWrite {
  readonly entries: readonly Entry[];
  /** The entry that this node signed last. null deletes it. */
  readonly signed?: Entry | null;
  /** Epochs whose entries are deleted. */
  readonly drop?: readonly Epoch[];
  /** null deletes the stored consent. */
  readonly consent?: Consent | null;
  readonly pastConsents?: readonly string[];
  readonly rollback?: Rollback | undefined;
  /** null deletes the pending rollback. */
  readonly pending?: Rollback | null;
  readonly checkpoint?: Checkpoint | undefined;
}

/**
 * Loads the roster and re-verifies every entry, because the disk may be corrupted.
 * @throws NOT_INITIALISED if no genesis is stored or given; ALREADY_INITIALISED if a different one
 * is stored; DISK_FAILED if the chain does not verify; ROSTER_FORK if it conflicts with the
 * checkpoint.
 */
export async function loadRoster(store: KeyValue, source: RosterSource): Promise<LoadedRoster> {
  const genesis = await loadGenesis(store, source.genesis);
  const known = await storedCheckpoint(store);
  const pending = await storedRollback(store, 'rolling-back');
  const checkpoint = pending === undefined ? newer(known, source.checkpoint) : known;
  let chain = createChain(genesis, checkpoint);
  let batch: Entry[] = [];
  for await (const [key, bytes] of store.entries('entry/')) {
    batch.push(stored(key, () => decodeEntry(genesis.clusterId, bytes)));
    if (batch.length < LOAD_BATCH) continue;
    chain = append(chain, batch);
    batch = [];
  }
  chain = append(chain, batch);
  // Store a new checkpoint only after the chain has been verified against it. Its invitation may
  // belong to a fork of this roster.
  if (checkpoint !== undefined && checkpoint !== known) {
    await store.put('checkpoint', encode(checkpoint), { sync: true });
  }
  chain = withRollback(chain, await storedRollback(store, 'rollback'));
  if (pending !== undefined) chain = resumeRollback(chain, pending, source.checkpoint);
  const signedBytes = await store.get('signed');
  const signed = signedBytes && stored('signed', () => decodeEntry(genesis.clusterId, signedBytes));
  const past = await store.get('past-consents');
  const pastConsents = past
    ? stored('past-consents', () => decode('consents', pastConsentsSchema, past, ROLLBACK_BYTES))
    : [];
  return { chain, signed, consent: await storedConsent(store), pastConsents };
}

/** An excluded host rejoins with an invitation from the new branch, which replaces the checkpoint. */
function resumeRollback(stored: Chain, pending: Rollback, invited: Checkpoint | undefined): Chain {
  const chain = rollBack(stored, pending);
  const own = invited && hashAt(stored, invited.epoch);
  if (invited === undefined || (own !== undefined && equalBytes(own, invited.head))) return chain;
  return { ...chain, checkpoint: newer(chain.checkpoint, invited) };
}

/**
 * Writes atomically.
 * @throws DISK_FAILED, in which case nothing was written.
 */
export async function saveRoster(store: KeyValue, write: RosterWrite): Promise<void> {
  const {
    entries,
    signed,
    drop = [],
    consent,
    pastConsents,
    rollback,
    pending,
    checkpoint,
  } = write;
  const ops: KeyValueOp[] = drop.map((epoch) => ({ type: 'del', key: entryKey(epoch) }));
  for (const entry of entries) {
    ops.push({ type: 'put', key: entryKey(entry.body.epoch), value: entry.bytes });
  }
  const rows = {
    signed: signed === null ? null : signed?.bytes,
    consent: consent && encode(consent),
    'past-consents': pastConsents && encode(pastConsents),
    rollback: rollback && encode(rollback),
    'rolling-back': pending && encode(pending),
    checkpoint: checkpoint && encode(checkpoint),
  };
  for (const [key, value] of Object.entries(rows)) {
    if (value === null) ops.push({ type: 'del', key });
    else if (value !== undefined) ops.push({ type: 'put', key, value });
  }
  await store.batch(ops, { sync: true, immediate: true });
}

async function loadGenesis(store: KeyValue, given: Uint8Array | undefined): Promise<Genesis> {
  const bytes = await store.get('genesis');
  const offered = given && decodeGenesis(given);
  if (bytes !== undefined) {
    const genesis = stored('genesis', () => decodeGenesis(bytes));
    if (offered === undefined || offered.clusterId === genesis.clusterId) return genesis;
    throw new BzzzError(
      'ALREADY_INITIALISED',
      `this host already belongs to cluster "${genesis.name}"`,
      {
        why: `the stored cluster ID is ${genesis.clusterId}, not ${offered.clusterId}`,
      },
    );
  }
  if (offered === undefined) {
    throw new BzzzError('NOT_INITIALISED', 'this host is not part of a cluster');
  }
  await store.put('genesis', offered.bytes, { sync: true });
  return offered;
}

async function storedCheckpoint(store: KeyValue): Promise<Checkpoint | undefined> {
  const bytes = await store.get('checkpoint');
  if (bytes === undefined) return undefined;
  const read = () => decode('checkpoint', checkpointSchema, bytes, CHECKPOINT_BYTES);
  return stored('checkpoint', read);
}

async function storedRollback(store: KeyValue, key: string): Promise<Rollback | undefined> {
  const bytes = await store.get(key);
  return bytes && stored(key, () => decode('rollback', rollbackSchema, bytes, ROLLBACK_BYTES));
}

async function storedConsent(store: KeyValue): Promise<Consent | undefined> {
  const bytes = await store.get('consent');
  if (bytes === undefined) return undefined;
  return stored('consent', () => decode('consent', consentSchema, bytes, CONSENT_BYTES));
}

/**
 * Returns the checkpoint with the higher epoch, so that a newer invitation replaces an older one.
 */
const newer = (a: Checkpoint | undefined, b: Checkpoint | undefined): Checkpoint | undefined =>
  b === undefined || (a !== undefined && a.epoch >= b.epoch) ? a : b;

function append(chain: Chain, batch: readonly Entry[]): Chain {
  try {
    // Accept every stored recovery, because it was already checked before it was written.
    return extendChain(chain, batch, () => true).chain;
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'ROSTER_FORK') throw thrown;
    throw corrupt('chain', thrown);
  }
}

function stored<T>(key: string, read: () => T): T {
  try {
    return read();
  } catch (thrown) {
    throw corrupt(key, thrown);
  }
}

const corrupt = (key: string, cause: unknown): BzzzError =>
  new BzzzError('DISK_FAILED', `the stored roster is corrupt (database key "${key}")`, {
    why: cause instanceof Error ? cause.message : String(cause),
    hint: 'restore the data directory from a backup, or join the cluster again with an empty data directory',
    cause,
  });
