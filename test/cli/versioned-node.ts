/** A control server whose addresses are served by real version stores, in memory. */

import { initialState, type SwitchState } from '../../src/base/switch.ts';
import { addressServices } from '../../src/node/records/addresses.ts';
import type { Records } from '../../src/node/records/records.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import { Resolver } from '../../src/ucxl/resolver.ts';
import type { Harness } from '../api/harness.ts';
import { quietLogger } from '../support/world.ts';
import { MemoryStore, rules } from '../ucxl/support.ts';
import { type TestHost, TestLan, versionsOf } from '../ucxl/versions/support.ts';

export interface VersionedNode {
  readonly lan: TestLan;
  /** The host behind the control server, and two other members. */
  readonly hosts: readonly [TestHost, TestHost, TestHost];
  /** Each put runs and removes the first of these before it starts. */
  readonly beforePuts: (() => Promise<unknown>)[];
}

/** Gives the harness a new, empty cluster of three hosts. */
export async function serveVersions({ node }: Harness): Promise<VersionedNode> {
  const lan = new TestLan();
  const hosts = [await lan.add('a'), await lan.add('b'), await lan.add('c')] as const;
  const [own] = hosts;
  const { clock } = lan;
  const versions = versionsOf(lan, own);
  const resolver = new Resolver(
    {},
    {
      store: new MemoryStore(),
      versions,
      rules,
      self: own.signer.peerId,
      clock,
      log: quietLogger,
    },
  );
  const reads = {
    open: (address: string) => resolver.open(address),
    history: (address: string, limit: number, before?: number) =>
      versions.history(parseConcrete(address), limit, before),
  };
  const sync = {
    serve: (_at: string, work: (backend: string) => unknown) => work('hybrid'),
    isOffline: () => false,
  };
  const selection = initialState({ backend: 'hybrid', percent: 100 });
  const store = { request: (work: (state: SwitchState) => unknown) => work(selection) };
  const parts = { resolver, versions, reads, sync, backends: { store }, content: {} };
  const records = parts as unknown as Records;
  const services = addressServices(records, () => 'lab', {} as never);
  const beforePuts: VersionedNode['beforePuts'] = [];
  const served = ['seriesOf', 'resolve', 'read', 'get', 'history'] as const;
  for (const name of [...served, 'removeVersion', 'remove', 'announce'] as const) {
    node.set(name, services[name]);
  }
  node.set('put', async (...args) => {
    await beforePuts.shift()?.();
    return services.put(...args);
  });
  await lan.syncAll();
  return { lan, hosts, beforePuts };
}
