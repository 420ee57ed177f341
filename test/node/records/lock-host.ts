/** Adds the daemon's side of locks to a host in memory. */
import { initialState, type SwitchState } from '../../../src/base/switch.ts';
import { addressServices } from '../../../src/node/records/addresses.ts';
import { Locks, type LocksDeps } from '../../../src/node/records/locks.ts';
import type { Records } from '../../../src/node/records/records.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import type { Versions } from '../../../src/ucxl/versions/versions.ts';
import { quietLogger } from '../../support/world.ts';
import { MemoryStore, rules } from '../../ucxl/support.ts';
import { type TestHost, type TestLan, versionsOf } from '../../ucxl/versions/support.ts';

export interface LockHost extends TestHost {
  readonly locks: Locks;
  readonly versions: Versions;
  /** A test can replace its methods. */
  readonly addresses: LocksDeps['addresses'];
  quorumReads: number;
}

export function withLocks(lan: TestLan, host: TestHost): LockHost {
  const { clock } = lan;
  const versions = versionsOf(lan, host);
  const self = host.signer.peerId;
  const deps = { store: new MemoryStore(), versions, rules, self, clock, log: quietLogger };
  const resolver = new Resolver({}, deps);
  const open = async (at: string) => {
    result.quorumReads++;
    await host.exchange.catchUp.forRead(at);
    return resolver.open(at);
  };
  const serve = (_at: string, work: (backend: string) => unknown) => work('hybrid');
  const selection = initialState({ backend: 'hybrid', percent: 100 });
  const store = { request: (work: (state: SwitchState) => unknown) => work(selection) };
  const sync = { serve, isOffline: () => false };
  const records = { resolver, versions, reads: { open }, sync, backends: { store } };
  const addresses = addressServices(records as unknown as Records, () => 'lab', {} as never);
  const locks = new Locks({ addresses, store: host.store, versions, clock });
  const result = { ...host, locks, addresses, versions, quorumReads: 0 };
  return result;
}
