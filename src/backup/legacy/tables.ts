/**
 * Reads tables of a decrypted backup in memory, in the current data format.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { KeyValueRow } from '../../base/ports.ts';
import { SEALS_TABLE, SETS } from '../../mpc/redundancy/seal-rows.ts';
import type { SealSet } from '../../mpc/redundancy/seal-set.ts';
import { loadRoster } from '../../roster/store.ts';
import type { DecryptedBackup } from '../contents.ts';
import { SILENT } from '../read-keys.ts';
import { migratedRows, scratchStore } from '../scratch-store.ts';

export async function readTables<const Table extends string>(
  backup: Pick<DecryptedBackup, 'items'>,
  names: readonly Table[],
): Promise<Record<Table, [string, Uint8Array][]>> {
  const tables = new Map<string, KeyValueRow[]>(names.map((name) => [name, []]));
  for await (const item of backup.items()) {
    if ('row' in item) tables.get(item.table)?.push([item.row[0], new Uint8Array(item.row[1])]);
  }
  return migratedRows(Object.fromEntries(tables) as Record<Table, KeyValueRow[]>);
}

/**
 * Verifies a backup's roster, and returns the names of its present and former members.
 * @throws the errors of `loadRoster`.
 */
export async function readHostNames(backup: DecryptedBackup): Promise<Map<PeerId, string>> {
  const roster = scratchStore(new Map((await readTables(backup, ['roster'])).roster));
  const { view } = (await loadRoster(roster, { genesis: backup.head.genesis })).chain;
  const hosts = [...view.formerMembers.values(), ...view.members.values()];
  return new Map(hosts.flatMap(({ peerId, name }) => (name === undefined ? [] : [[peerId, name]])));
}

/** Returns the seal sets in a backup by key id, unverified. */
export async function readSealSets(backup: DecryptedBackup): Promise<Map<string, SealSet>> {
  const table = scratchStore(new Map((await readTables(backup, [SEALS_TABLE]))[SEALS_TABLE]));
  const sets = new Map<string, SealSet>();
  for await (const [keyId, { set }] of SETS.all(table, SILENT)) sets.set(keyId, set);
  return sets;
}
