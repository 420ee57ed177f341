/**
 * Turns salvaged rows into those of a restored host. Any write may be missing, including a vote or a
 * revocation, so everything that a restore suspends or omits for that reason is treated alike here.
 * @module
 */
import { decodeSignedList, type SignedList } from '../../access/list.ts';
import { createReplica } from '../../access/replication/replica.ts';
import { ACCESS_TABLE, loadReplica, rowsOf } from '../../access/replication/store.ts';
import { decodeToken, SUSPENDED_TOKENS } from '../../auth/token-store.ts';
import type { ClusterId, KeyId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import type { KeyValue } from '../../base/ports.ts';
import { loadHardState } from '../../election/store.ts';
import { TermFence } from '../../election/term-fence.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import { markKeysRestored, markStateLost } from '../../mpc/keys/key-rows.ts';
import { RESTORATION_TABLE } from '../../mpc/restoration/rows.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import { loadRoster } from '../../roster/store.ts';
import type { DataDirPaths } from '../../storage/datadir.ts';
import { isListMarked } from '../../storage/list-markers.ts';
import { formatRows, lastRun } from '../../storage/migrations/migrate.ts';
import { BALLOT_PREFIX, decodeBallot } from '../../ucxl/versions/conditional/ballot-store.ts';
import { bootAfterRestore, markRestored, mustAbstain } from '../abstention.ts';
import { suspendedRows } from '../access-lists.ts';
import { markAuthoritiesRestored } from '../authorities.ts';
import type { BackupItem } from '../contents.ts';
import { readBackupKeys } from '../read-keys.ts';
import type { SalvagedHost } from './host-files.ts';
import { checkRecoveryList } from './protection.ts';
import { beyondRepair, unlessCorrupt } from './unless-corrupt.ts';

/** Grants that may have been withdrawn, and that cannot be suspended. No backup has them either. */
const DISCARDED = [
  'rotated-tokens',
  'invitations',
  'endorsements',
  'replacements',
  RESTORATION_TABLE,
];

async function clear(kv: KeyValue, prefix = ''): Promise<void> {
  for await (const [key] of kv.entries(prefix)) await kv.del(key);
}

async function count(kv: KeyValue, prefix = ''): Promise<number> {
  let rows = 0;
  for await (const _row of kv.entries(prefix)) rows++;
  return rows;
}

async function dropUndecodable(
  kv: KeyValue,
  prefix: string,
  decode: (row: Uint8Array) => object,
): Promise<void> {
  for await (const [key, row] of kv.entries(prefix))
    if (!(await unlessCorrupt(() => decode(row)))) await kv.del(key);
}

async function suspendTokens(root: KeyValue): Promise<string[]> {
  const suspended = root.sub(SUSPENDED_TOKENS);
  const active = root.sub('tokens');
  for await (const [id, token] of active.entries()) await suspended.put(id, token);
  await clear(active);
  await dropUndecodable(suspended, '', decodeToken);
  const tokens = await count(suspended);
  if (tokens === 0) return [];
  return [
    `${counted(tokens, 'API token is', 'API tokens are')} suspended, because revocations may be lost; start the daemon, then run \`bzzz resume\``,
  ];
}

/** If the history has gaps, only the list with the highest serial number is kept. */
async function suspendAccess(
  kv: KeyValue,
  clusterId: ClusterId,
  mayHaveHadList: boolean,
): Promise<string[]> {
  const lost = ['the access list is lost; check `bzzz user ls` after the start'];
  await clear(kv, 'host/');
  const lists = new Map<string, SignedList>();
  for await (const [, row] of kv.entries('list/')) {
    const list = await unlessCorrupt(() => decodeSignedList(row, clusterId));
    if (list) lists.set(list.hash, list);
  }
  const stored = await unlessCorrupt(() => loadReplica(kv, clusterId));
  if (stored?.log.length === 0 && lists.size === 0) return mayHaveHadList ? lost : [];
  const logged = new Set(stored?.log.map(({ hash }) => hash));
  if (stored && logged.size === lists.size && stored.log.every(({ hash }) => lists.has(hash))) {
    const state = createReplica({ ...stored, suspension: { cause: 'restore' } }, []);
    await kv.batch(rowsOf({ state, adopted: [] }));
  } else {
    const newest = [...lists.values()].sort((a, b) => a.list.serial - b.list.serial).slice(-1);
    await clear(kv);
    if (newest.length === 0) return lost;
    for (const row of suspendedRows(newest)) await kv.put(...row);
  }
  return [
    'users cannot log in until most of the other hosts confirm the access list, or you run `bzzz resume`',
  ];
}

/** Deletes the entries after a gap, which the other hosts send again. */
async function trimRoster(kv: KeyValue, { self, genesis }: SalvagedHost): Promise<string[]> {
  const found = await count(kv, 'entry/');
  let next = 1;
  for await (const [key] of kv.entries('entry/')) {
    if (Number(key.slice('entry/'.length)) === next) next++;
    else await kv.del(key);
  }
  await kv.put('genesis', genesis.bytes);
  const { chain } = await loadRoster(kv, {});
  const { voters, members } = chain.view;
  if (mustAbstain(voters, self)) return [];
  // The lost entries may have changed the voters, and a sole voter does not wait to find out.
  if (next <= found) throw beyondRepair('the roster');
  if (voters.includes(self))
    return [
      'this host is the only voter in the salvaged roster; if the cluster has other voters, do not start it, but restore or replace it',
    ];
  if (members.has(self)) return [];
  return [
    'the salvaged roster does not list this host; run `bzzz invite` on a voter, then `bzzz join INVITATION` here',
  ];
}

/** The host abstains, so it can do without the votes that it cannot read. */
async function dropUnreadableVotes(root: KeyValue): Promise<void> {
  await dropUndecodable(root.sub('versions'), BALLOT_PREFIX, decodeBallot);
  const election = root.sub('election');
  const load = async () => TermFence.open(election, (await loadHardState(election)).term);
  if (!(await unlessCorrupt(load))) await clear(election);
}

/** @returns the keys that this host holds. */
async function markKeys(
  root: KeyValue,
  { self, genesis }: SalvagedHost,
  nowMs: number,
): Promise<readonly KeyInfo[]> {
  async function* items(): AsyncGenerator<BackupItem> {
    for await (const [key, value] of root.sub('keys').entries())
      yield { table: 'keys', row: [key, value] };
  }
  const head = { self, clusterId: genesis.clusterId, createdAtMs: nowMs };
  using saved = await readBackupKeys({ head, items });
  const entries = Array.from(saved.keys.values(), ({ current }) => current);
  const held = entries.flatMap(({ key, retirement }) =>
    !retirement && isHolder(key, self) ? key : [],
  );
  await markAuthoritiesRestored(root, entries, nowMs);
  await markKeysRestored(root.sub('keys'));
  return held;
}

/** @returns the number of active or disabled shares. */
async function markSharesWithoutState(root: KeyValue): Promise<number> {
  let shares = 0;
  for (const prefix of ['a/', 's/']) {
    for await (const [row] of root.sub('shares').entries(prefix)) {
      await markStateLost(root.sub('keys'), row.slice(prefix.length) as KeyId);
      shares++;
    }
  }
  return shares;
}

/** @returns the number of shares, and what the owner has to do next. */
export async function markSalvaged(
  root: KeyValue,
  staged: DataDirPaths,
  host: SalvagedHost,
  nowMs: number,
): Promise<{ readonly shares: number; readonly warnings: readonly string[] }> {
  const warnings = [
    ...(await trimRoster(root.sub('roster'), host)),
    ...(await suspendTokens(root)),
    ...(await suspendAccess(
      root.sub(ACCESS_TABLE),
      host.genesis.clusterId,
      await isListMarked(staged.db, 'access'),
    )),
  ];
  for (const table of DISCARDED) await clear(root.sub(table));
  // The log of access lists may now end before its cursor, and new lists would revoke no tokens.
  await clear(root.sub('access-changes'));
  await dropUnreadableVotes(root);
  const keys = await markKeys(root, host, nowMs);
  warnings.push(
    ...(await checkRecoveryList(root, await isListMarked(staged.db, 'recovery'), keys)),
  );
  await root.batch(formatRows(bootAfterRestore(await lastRun(root), nowMs)));
  await markRestored(root.sub('node'), nowMs);
  return { shares: await markSharesWithoutState(root), warnings };
}
