/**
 * Opens the components that save snapshots of the cluster.
 * @module
 */

import { dirname } from 'node:path';
import { HostStateReader } from '../backup/host-state.ts';
import { anchorOf } from '../backup/roster-anchor.ts';
import { isSnapshotIntact } from '../backup/snapshot/format.ts';
import { SnapshotSchedule } from '../backup/snapshot/schedule.ts';
import { snapshotTriggers } from '../backup/snapshot/schedule-triggers.ts';
import { SnapshotMaker } from '../backup/snapshot/write.ts';
import type { Checkpoint } from '../roster/chain.ts';
import { isMounted, locate } from '../system/mounts.ts';
import type { Core } from './core.ts';
import type { Cas } from './open-cas.ts';
import type { Users } from './open-users.ts';

export interface Snapshots {
  readonly hostState: HostStateReader;
  readonly snapshots: SnapshotMaker;
  readonly snapshotSchedule: SnapshotSchedule;
}

/** The party service must exist already. */
export function openSnapshots(core: Core, { accessLists }: Users, { authorities }: Cas): Snapshots {
  const { store, files, signer, roster, records, keyring, tokens } = core;
  const { config, settings, clock, random, log } = core;
  const party = core.party();
  const rosterAnchor = (): Checkpoint | undefined => anchorOf(roster.chain, roster.self);
  const hostState = new HostStateReader({
    store: store.root,
    files,
    tokens,
    accessLists,
    rosterAnchor,
    config,
    log,
  });
  const snapshots = new SnapshotMaker({
    authorities,
    accessLists,
    store: store.root,
    roster,
    party,
    records,
    signer,
    clock,
    log,
  });
  const defaultDir = files.paths.snapshots;
  const snapshotSchedule = new SnapshotSchedule({
    restorable: (path, signal) => snapshots.restorable(path, signal),
    defaultDir,
    locate,
    isMounted,
    isIntact: isSnapshotIntact,
    ...snapshotTriggers({ roster, keyring, party, authorities, settings, defaultDir }),
    kv: store.root.sub('node'),
    clusterName: roster.view.clusterName,
    async save(path, signal) {
      const isDefault = settings.current.snapshotDir === 'auto';
      const maxBytes = await store.reserve.roomForSnapshot(dirname(path), isDefault);
      return snapshots.save(path, signal, maxBytes);
    },
    clock,
    random,
    log,
  });
  tokens.onChange(() => party.redundancy.hostStateChanged());
  accessLists.onChange(({ adopted }) => {
    if (adopted.length > 0) party.redundancy.hostStateChanged();
  });
  let sealedHead = rosterAnchor()?.head;
  roster.onChange(() => {
    const head = rosterAnchor()?.head;
    if (head !== sealedHead) party.redundancy.hostStateChanged();
    sealedHead = head;
  });
  return { hostState, snapshots, snapshotSchedule };
}
