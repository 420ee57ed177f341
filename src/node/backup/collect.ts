/**
 * Reads everything that a backup contains from a running node. `maker.ts` calls it. The backup must
 * never contain nonces or votes.
 *
 * The order matters, because a key may change during the backup:
 *
 * 1. promises to take part in a change, before certificates: so at least one of the two is
 *    included;
 * 2. certificates before shares: so a share is at worst newer than its certificate, which the other
 *    holders have;
 * 3. pending shares before active ones: so a share that becomes active meanwhile is not missed.
 * @module
 */
import { privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { KeyId, SessionId } from '../../base/brands.ts';
import type { Clock, KeyValue } from '../../base/ports.ts';
import type { Keystore, StoredShare } from '../../mpc/keys/keystore.ts';
import type { RosterService } from '../../roster/service.ts';
import type { NodeFiles } from '../../storage/cluster.ts';
import { type Backup, type BackupItem, type BackupShare, STOPPED } from './contents.ts';

/** The parts of a node that a backup reads. */
export interface CollectDeps {
  /** The root of the embedded store. */
  readonly store: KeyValue;
  readonly keystore: Pick<
    Keystore,
    'activeKeys' | 'pendingSessions' | 'share' | 'pending' | 'disabledKeys' | 'disabledShare'
  >;
  readonly roster: Pick<RosterService, 'self' | 'view'>;
  readonly files: Pick<NodeFiles, 'key' | 'genesis'>;
  readonly boot: number;
  readonly clock: Clock;
}

/**
 * Rows in a backup, by namespace and key prefix, in the order in which they are read. The
 * election's rows are left out, and so is everything that other hosts can send again.
 */
const ROWS: readonly (readonly [table: string, prefix: string])[] = [
  // Promises: to agree to one change of a key only, and not to attest in a refused session.
  ['sessions', 'k/'],
  ['sessions', 'r/'],
  ['roster', ''],
  // Certificates of keys.
  ['keys', ''],
  // Keys that are stopped here. Before their shares: the next start puts those away again.
  [STOPPED, ''],
  // Operators' answers to changes of keys.
  ['changes', ''],
  // Members' addresses.
  ['network', ''],
];

/** @throws (from the items) SHARE_CORRUPT: an incomplete backup would be worse than none. */
export function collect(deps: CollectDeps): Backup {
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
    items: itemsOf(deps),
  };
}

async function* itemsOf({ store, keystore }: CollectDeps): AsyncGenerator<BackupItem> {
  const sessions = store.sub('sessions');
  for (const [table, prefix] of ROWS) {
    for await (const [key, value] of store.sub(table).entries(prefix)) {
      yield { table, row: [key, new Uint8Array(value)] };
      // A promise is useless without the proposal that it is about.
      if (table === 'sessions' && prefix === 'k/') yield* sessionOf(sessions, key.slice(2));
    }
  }
  for (const id of await keystore.pendingSessions()) {
    yield* shareOf('pending', id, await keystore.pending(id));
    yield* sessionOf(sessions, id);
  }
  for (const id of await keystore.activeKeys()) {
    yield* shareOf('active', id, await keystore.share(id));
  }
  for (const id of await keystore.disabledKeys()) {
    yield* shareOf('active', id, await keystore.disabledShare(id));
  }
}

async function* sessionOf(sessions: KeyValue, sid: string): AsyncGenerator<BackupItem> {
  const record = await sessions.get(`s/${sid}`);
  if (record !== undefined) yield { table: 'sessions', row: [`s/${sid}`, new Uint8Array(record)] };
}

/** @param stored undefined if the share changed its state after it was listed. */
function* shareOf(
  state: BackupShare['state'],
  id: KeyId | SessionId,
  stored: StoredShare | undefined,
): Generator<BackupItem> {
  if (stored === undefined) return;
  const { share, epoch, attached } = stored;
  yield { share: { state, id, epoch, ...share, attached } };
}
