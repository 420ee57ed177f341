/**
 * Reads the contents of a backup from a running node. A backup must never contain signing nonces or
 * election votes. A key's certificate is the signed record of its current holders and public
 * shares. A key change, such as a refresh or reshare, produces a new certificate and new shares,
 * which are pending until the change completes.
 *
 * The reads are not atomic, and a key may change during the backup, so the read order matters:
 *
 * 1. This host's promises to take part in a key change are read before the certificates. If the
 *    change completes in between, the backup still has the promise or the new certificate.
 * 2. Certificates are read before shares. At worst a share is newer than its certificate, and the
 *    other holders can supply the newer certificate.
 * 3. Pending shares are listed before and after the active ones, so that a share that is activated
 *    or retained in between is not missed.
 *
 * The roster is read under its write lock. A rollback during the scan would mix two forks.
 * @module
 */

import { privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { KeyId, SessionId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Clock, KeyValue } from '../base/ports.ts';
import type { CaState } from '../ca/state/ca-state.ts';
import { CA_NAMES_TABLE } from '../ca/state/rows.ts';
import type { Keystore, StoredShare } from '../mpc/keys/keystore.ts';
import { RECOVERY_TABLE } from '../mpc/protection/protection.ts';
import { SEALS_TABLE } from '../mpc/redundancy/seal-rows.ts';
import { SESSION_PREFIXES } from '../mpc/sessions/store.ts';
import type { RosterService } from '../roster/service.ts';
import type { NodeFiles } from '../storage/cluster.ts';
import { caItems } from './authorities.ts';
import { type Backup, type BackupItem, type BackupShare, STOPPED } from './contents.ts';

/** The node components that a backup reads. */
export interface CollectDeps {
  /** The root of the embedded store. */
  readonly store: KeyValue;
  readonly keystore: Pick<
    Keystore,
    'activeKeys' | 'pendingSessions' | 'share' | 'pending' | 'disabledKeys' | 'disabledShare'
  >;
  readonly roster: Pick<RosterService, 'self' | 'view' | 'exclusive'>;
  readonly files: Pick<NodeFiles, 'key' | 'genesis'>;
  readonly boot: number;
  readonly clock: Clock;
  /** Supplies the TLS key and the tokens. Undefined for a simulated host, which has no API. */
  readonly hostState?: { backupItems(hasCa: boolean): AsyncIterable<BackupItem> };
  readonly authorities?: { list(): readonly { readonly state: CaState }[] };
}

/**
 * The rows to back up, as namespace and key prefix, in read order. Election state is excluded, as
 * is anything that other hosts can send again.
 */
const ROWS: readonly (readonly [table: string, prefix: string])[] = [
  // This host's promises: to take part in only one change of a key (`k/`), and never to sign the
  // result of a session that it has refused (`r/`).
  ['sessions', 'k/'],
  ['sessions', 'r/'],
  ['roster', ''],
  [RECOVERY_TABLE, ''],
  // Key certificates, and the former states that describe retained shares.
  ['keys', ''],
  // Keys disabled on this host. Their shares are backed up as active, and the first start after a
  // restore uses these rows to disable them again.
  [STOPPED, ''],
  // Operators' decisions on key changes.
  ['changes', ''],
  // Seal sets and host seals, which only recovery keys can open.
  [SEALS_TABLE, ''],
  // The CA to which each name of the listener belongs.
  [CA_NAMES_TABLE, ''],
  // Members' addresses.
  ['network', ''],
];

/** Called for each share that cannot be decrypted. It may throw to fail the backup. */
type OnCorrupt = (share: Pick<BackupShare, 'state' | 'id'>, error: BzzzError) => void;

/**
 * Returns the backup's header and a lazy stream of its items, without the corrupt shares.
 * @throws the errors of `onCorrupt` and `RosterService.exclusive`, during iteration.
 */
export function collect(deps: CollectDeps, onCorrupt?: OnCorrupt): Backup {
  const { roster, files, boot, clock } = deps;
  const { clusterId, clusterName } = roster.view;
  return {
    head: {
      createdAtMs: clock.wallMs(),
      self: roster.self,
      clusterId,
      clusterName,
      boot,
      identity: new Uint8Array(privateKeyToProtobuf(files.key)),
      genesis: files.genesis.bytes,
    },
    items: itemsOf(deps, onCorrupt),
  };
}

async function* itemsOf(
  { store, keystore, roster, hostState, authorities }: CollectDeps,
  onCorrupt: OnCorrupt | undefined,
): AsyncGenerator<BackupItem> {
  const sessions = store.sub('sessions');
  for (const [table, prefix] of ROWS) {
    const scan = store.sub(table).entries(prefix);
    const rows = table === 'roster' ? await roster.exclusive(() => toArray(scan)) : scan;
    for await (const [key, value] of rows) {
      yield { table, row: [key, new Uint8Array(value)] };
      // Add the session record that the promise refers to, without which the promise is useless.
      if (table === 'sessions' && prefix === 'k/') yield* sessionOf(sessions, key.slice(2));
    }
  }
  const managed = authorities?.list() ?? [];
  yield* hostState?.backupItems(managed.length > 0) ?? [];
  const written = new Set<SessionId>();
  async function* pendingShares(): AsyncGenerator<BackupItem> {
    for (const id of await keystore.pendingSessions()) {
      if (written.has(id)) continue;
      written.add(id);
      yield* shareOf('pending', id, () => keystore.pending(id), onCorrupt);
      yield* sessionOf(sessions, id);
    }
  }
  yield* pendingShares();
  for (const id of await keystore.activeKeys()) {
    yield* shareOf('active', id, () => keystore.share(id), onCorrupt);
  }
  for (const id of await keystore.disabledKeys()) {
    yield* shareOf('active', id, () => keystore.disabledShare(id), onCorrupt);
  }
  yield* pendingShares();
  for (const { state } of managed) yield* caItems(store, state);
}

async function toArray<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

async function* sessionOf(sessions: KeyValue, sid: string): AsyncGenerator<BackupItem> {
  for (const key of SESSION_PREFIXES.map((prefix) => prefix + sid)) {
    const record = await sessions.get(key);
    if (record !== undefined) yield { table: 'sessions', row: [key, new Uint8Array(record)] };
  }
}

/** @param read returns undefined if the share changed state after it was listed. */
async function* shareOf(
  state: BackupShare['state'],
  id: KeyId | SessionId,
  read: () => Promise<StoredShare | undefined>,
  onCorrupt: OnCorrupt | undefined,
): AsyncGenerator<BackupItem> {
  const stored = await read().catch((error: unknown) => {
    if (!(error instanceof BzzzError) || error.code !== 'SHARE_CORRUPT') throw error;
    onCorrupt?.({ state, id }, error);
    return undefined;
  });
  if (stored === undefined) return;
  const { share, epoch, attached } = stored;
  yield { share: { state, id, epoch, ...share, attached } };
}
