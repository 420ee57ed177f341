/** Tests that a host checks its share against the key's current epoch. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import type { KeyEntry } from '../../../src/mpc/keys/keyring.ts';
import { ShareStore, type ShareStoreDeps } from '../../../src/mpc/keys/share-store.ts';

const self = 'self' as PeerId;
const entryOf = (epoch: number) =>
  ({
    key: {
      keyId: 'aa',
      epoch,
      verifyingShares: [],
      parties: [{ peerId: self, role: 'persistent' }],
    },
  }) as never;

it('checks a share against the latest epoch even if the caller has an older key entry', async () => {
  const before: KeyEntry = entryOf(0);
  const now: KeyEntry = entryOf(1);
  const shares = new ShareStore({
    self,
    keyring: { byId: () => now },
    stops: { isStopped: () => false },
    keystore: {
      share: async () => undefined,
      disabledShare: async () => undefined,
      pendingSessions: async () => [],
      activate: async () => undefined,
      activeEpoch: async () => 1,
    },
    log: { error: () => undefined },
    emit: () => undefined,
  } as unknown as ShareStoreDeps);
  expect(await shares.update(before)).toBe('active');
});
