/** The code under test in the key simulator: the keyring and the share store of one host. */
import type { Epoch, KeyId, PeerId } from '../../../src/base/brands.ts';
import type { Clock, KeyValue, Random } from '../../../src/base/ports.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import type { CertificateDeps } from '../../../src/mpc/certificate/link.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { Keyring } from '../../../src/mpc/keys/keyring.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import { type ShareStatus, ShareStore } from '../../../src/mpc/keys/share-store.ts';
import { StoppedKeys } from '../../../src/mpc/keys/stopped-keys.ts';
import type { Member } from '../../../src/roster/types.ts';
import { toyDkg } from '../../support/toy-dkg.ts';
import { quietLogger } from '../../support/world.ts';
import { openEnvelope } from '../sessions/envelope.ts';
import { clusterId, NAMES, peerOf } from './ledger.ts';

/** Fake signatures and the toy suite. Real cryptography would dominate the run time. */
export const TOYS = {
  open: openEnvelope,
  suites: new Map([['ed25519', toyDkg()]] as const),
} satisfies CertificateDeps;

/** The resources that a simulated host gives its process. */
export interface Machine {
  readonly self: PeerId;
  readonly keyId: KeyId;
  readonly kv: KeyValue;
  readonly clock: Clock;
  readonly random: Random;
}

/** One process of the code under test, from startup until the next restart. */
export interface Program {
  readonly keystore: Pick<Keystore, 'putPending' | 'pending' | 'share'>;
  readonly shares: ShareStore;
  entry(): KeyEntry | undefined;
  changeCount(): number;
  shareStatus(): ShareStatus;
  /** The hash that a session's participants compare before they attest. */
  configHash(): string | undefined;
  add(certificate: Uint8Array, from: PeerId): Promise<unknown>;
  addEpoch(link: Uint8Array, agreed: AgreedChange | undefined): Promise<unknown>;
  addChange(agreed: AgreedChange): Promise<unknown>;
  /**
   * Reconciles the shares with the keyring, as the daemon does at startup and after each change.
   */
  updateShares(): Promise<void>;
}

/** Enough for two links and all the changes of a run, but not for every intermediate link. */
export const MAX_BYTES = 26_000;

const members = new Map(
  NAMES.map(peerOf).map((peerId): [typeof peerId, Member] => [
    peerId,
    { peerId, role: 'persistent', voter: false, noVoter: false, since: 0 as Epoch },
  ]),
);

export async function startProgram(machine: Machine): Promise<Program> {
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
  const { keystore, shares } = await openShares(machine, keyring);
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

async function openShares(
  { self, kv, clock, random }: Machine,
  keyring: Keyring,
): Promise<{ readonly keystore: Keystore; readonly shares: ShareStore }> {
  const keystore = await Keystore.open({
    kv: kv.sub('shares'),
    clusterId,
    self,
    random,
    source: { kind: 'file', path: 'memory', read: async () => [new Uint8Array(32).fill(7)] },
  });
  const deps = {
    self,
    keyring,
    keystore,
    stops: await StoppedKeys.open(kv.sub('stopped'), keystore),
    suites: TOYS.suites,
    clock,
    delegateMs: 900_000,
    log: quietLogger,
    emit: () => {},
  };
  return { keystore, shares: new ShareStore(deps) };
}
