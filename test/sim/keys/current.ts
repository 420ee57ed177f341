/** Adapts the current keyring and share store to the key simulator. */
import type { Epoch } from '../../../src/base/brands.ts';
import { Keyring } from '../../../src/mpc/keys/keyring.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import { ShareStore } from '../../../src/mpc/keys/share-store.ts';
import { StoppedKeys } from '../../../src/mpc/keys/stopped-keys.ts';
import type { Member } from '../../../src/roster/types.ts';
import { quietLogger } from '../../support/world.ts';
import { clusterId, NAMES, peerOf } from './ledger.ts';
import { type Machine, openShares, type Program, TOYS, type Version } from './program.ts';

/** Enough for two links and all the changes of a run, but not for every intermediate link. */
const MAX_BYTES = 26_000;

const members = new Map(
  NAMES.map(peerOf).map((peerId): [typeof peerId, Member] => [
    peerId,
    { peerId, role: 'persistent', voter: false, noVoter: false, since: 0 as Epoch },
  ]),
);

async function start(machine: Machine): Promise<Program> {
  const { self, keyId, kv, clock } = machine;
  const keyring = await Keyring.open({
    kv: kv.sub('keys'),
    self,
    clusterId,
    roster: () => ({ members, statusOf: () => 'member' }),
    wallMs: clock.wallMs,
    log: quietLogger,
    certificates: { ...TOYS, maxBytes: MAX_BYTES },
  });
  const modules = { Keystore, StoppedKeys, ShareStore };
  const { keystore, shares } = await openShares(modules, machine, keyring);
  return {
    keystore,
    shares,
    entry: () => keyring.byId(keyId),
    changeCount: () => keyring.byId(keyId)?.changeCount ?? 0,
    shareStatus: () => shares.status(keyId),
    configHash: () => keyring.byId(keyId)?.configHash,
    add: (certificate, from) => keyring.add(certificate, { from }),
    addEpoch: (link, agreed) => keyring.addEpoch(keyId, link, agreed),
    addChange: (agreed) => keyring.addChange(keyId, agreed),
    async updateShares() {
      const entry = keyring.byId(keyId);
      if (entry !== undefined) await shares.update(entry);
    },
  };
}

export const CURRENT: Version = { isRelease: false, maxBytes: MAX_BYTES, start };
