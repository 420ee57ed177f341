/**
 * Builds the `backup` field of `bzzz status`: this host's last backup, the keys that it does not
 * cover, and the members whose backups are older than their key shares.
 * @module
 */
import type { Party } from '../mpc/service/party.ts';
import type { Network } from '../net/network.ts';
import type { RosterService } from '../roster/service.ts';
import type { BackupStatus } from '../schemas/schemas.ts';
import { keysWithoutBackup, namesOfKeys, overdueBackup } from './last-backup.ts';
import type { BackupMaker } from './maker.ts';

/** The node components that the status reads. */
interface Parts {
  readonly backups: Pick<BackupMaker, 'last'>;
  readonly network: Pick<Network, 'peers'>;
  readonly party: Pick<Party, 'keyAges' | 'protection' | 'sealSets'>;
  readonly roster: Pick<RosterService, 'self'>;
}

export function backupStatus(node: Parts): BackupStatus {
  const { last } = node.backups;
  const keys = node.party.keyAges();
  const own = overdueBackup(keys, last) === 'outdated' ? [node.roster.self] : [];
  const others = node.network.peers().filter(({ announcement }) => announcement?.backupOutdated);
  const snapshotMs = node.party.sealSets.newestSnapshotMs;
  const snapshotAt = snapshotMs === undefined ? null : new Date(snapshotMs).toISOString();
  return {
    createdAt: last === undefined ? null : new Date(last.createdAtMs).toISOString(),
    missing: namesOfKeys(keysWithoutBackup(keys, last)),
    outdated: [...own, ...others.map(({ peerId }) => peerId)],
    ...(node.party.protection.list.length > 0 && { snapshotAt }),
  };
}
