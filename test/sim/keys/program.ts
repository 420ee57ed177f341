/**
 * The interface between the key simulator and the code under test: the keyring and share store of
 * either the current code or release 0.2.0.
 */
import type { KeyId, PeerId } from '../../../src/base/brands.ts';
import type { Clock, KeyValue, Random } from '../../../src/base/ports.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import type { CertificateDeps } from '../../../src/mpc/certificate/link.ts';
import type { Keystore } from '../../../src/mpc/keys/keystore.ts';
import type { ShareStatus, ShareStore } from '../../../src/mpc/keys/share-store.ts';
import type { StoppedKeys } from '../../../src/mpc/keys/stopped-keys.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { toyDkg } from '../../support/toy-dkg.ts';
import { quietLogger } from '../../support/world.ts';
import { openEnvelope } from '../sessions/envelope.ts';
import { clusterId } from './ledger.ts';

/** Fake signatures and the toy suite. Real cryptography would dominate the run time. */
export const TOYS = {
  open: openEnvelope,
  suites: new Map([['ed25519', toyDkg()]] as const),
} satisfies CertificateDeps;

/** The fields of a keyring entry that both versions have. */
export interface Entry {
  readonly key: KeyInfo;
  readonly certificate: Uint8Array;
  readonly retirement: object | undefined;
}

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
  entry(): Entry | undefined;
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

export interface Version {
  /**
   * Whether this is release 0.2.0. That release allows one open session per epoch, and is
   * checked only against the invariants that it promised.
   */
  readonly isRelease: boolean;
  /** The record size limit, scaled down so that a run can reach it. */
  readonly maxBytes: number;
  start(machine: Machine): Promise<Program>;
}

export interface ShareModules {
  readonly Keystore: typeof Keystore;
  readonly StoppedKeys: typeof StoppedKeys;
  readonly ShareStore: typeof ShareStore;
}

/** Opens the share store with the classes of one version. */
export async function openShares(
  modules: ShareModules,
  { self, kv, clock, random }: Machine,
  keyring: ConstructorParameters<typeof ShareStore>[0]['keyring'],
): Promise<{ readonly keystore: Keystore; readonly shares: ShareStore }> {
  const keystore = await modules.Keystore.open({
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
    stops: await modules.StoppedKeys.open(kv.sub('stopped'), keystore),
    suites: TOYS.suites,
    clock,
    delegateMs: 900_000,
    log: quietLogger,
    // The old release reads the logger under this name.
    logger: quietLogger,
    emit: () => {},
  };
  return { keystore, shares: new modules.ShareStore(deps) };
}
