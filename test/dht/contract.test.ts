/**
 * Runs the record store's contract tests against each backend, on three nodes and on a single node.
 */
import { afterAll } from 'vitest';
import { HybridStore } from '../../src/dht/backends/hybrid-store.ts';
import { LocalRecords } from '../../src/dht/backends/local-records.ts';
import { systemRandom } from '../../src/system/system.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger } from '../support/world.ts';
import { type BackendFixture, contract } from './contract.ts';
import { cluster, type Node, RULES, stopAll } from './support.ts';

afterAll(stopAll);

const shared = { rules: RULES, clock: steadyClock, random: systemRandom, log: quietLogger };
const localOf = ({ id: self, journal, datastore, counters }: Node, all: readonly Node[]) =>
  new LocalRecords({
    ...shared,
    self,
    journal,
    datastore,
    counters,
    members: () => all.map(({ id }) => id),
  });

const BACKENDS: Record<string, (node: Node, all: readonly Node[]) => Omit<BackendFixture, 'stop'>> =
  {
    local: (node, all) => ({
      store: localOf(node, all),
      self: node.id,
      backend: 'mock',
      ack: all.length === 1 ? 'quorum' : 'local',
      holders: [node.id],
    }),
    dht: (node, all) => ({
      store: node.store,
      self: node.id,
      backend: 'real',
      ack: 'quorum',
      holders: all.map(({ id }) => id),
    }),
    hybrid: (node, all) => ({
      self: node.id,
      backend: 'hybrid',
      ack: 'quorum',
      holders: all.map(({ id }) => id),
      store: new HybridStore(
        { probeMs: 20_000 },
        { ...shared, local: localOf(node, all), dht: node.store },
      ),
    }),
  };

for (const [name, backend] of Object.entries(BACKENDS)) {
  for (const size of [3, 1]) {
    contract(`the ${name} backend, ${size === 1 ? 'alone' : `one of ${size}`}`, async () => {
      const all = await cluster(size, { republishSoonMs: 600_000 });
      const [node] = all;
      const fixture = backend(node!, all);
      await node!.store.start();
      if (fixture.store instanceof HybridStore) await fixture.store.start();
      return {
        ...fixture,
        async stop() {
          for (const one of all) await one.stop();
        },
      };
    });
  }
}
