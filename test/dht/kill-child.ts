/**
 * The child process of local-kill.test.ts: `node kill-child.ts FOLDER local|hybrid ROUND`. It
 * writes records until it is killed, and logs each acknowledged one to a file. The hybrid store
 * runs without a network.
 */
import { openSync, writeSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { join } from 'node:path';
import { DhtStore } from '../../src/dht/backends/dht-store.ts';
import { HybridStore } from '../../src/dht/backends/hybrid-store.ts';
import { LocalRecords } from '../../src/dht/backends/local-records.ts';
import { Counters } from '../../src/dht/counters.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import { ValidatingDatastore } from '../../src/dht/storage/validating-datastore.ts';
import type { RecordStore } from '../../src/dht/store.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { NONE_SLOW, quietLogger } from '../support/world.ts';
import { FakeNetwork, MEMBERS, SELF } from './fake-kad.ts';
import { checksummed, KILL_RULES } from './kill-records.ts';

flushCompileCache();

const [folder = '', backend, round] = process.argv.slice(2);
const { db, root } = await openStore(join(folder, 'db'), 'create');
const base = { rules: KILL_RULES, clock: systemClock, log: quietLogger, counters: new Counters() };
const datastore = new ValidatingDatastore(db, {}, base);
const shared = {
  ...base,
  random: systemRandom,
  self: SELF,
  members: () => MEMBERS,
  datastore,
};
const journal = new Journal({ ...shared, disk: root.sub('journal') });
const local = new LocalRecords({ ...shared, journal });

async function hybrid(): Promise<RecordStore> {
  const network = new FakeNetwork(systemClock, KILL_RULES);
  network.mode = 'gone';
  const dht = new DhtStore(
    {},
    {
      ...shared,
      journal,
      kad: network.kad,
      host: network.host,
      direct: network.direct,
      speed: NONE_SLOW,
      storesPacks: () => true,
    },
  );
  const store = new HybridStore({ fallbackThresholdErrors: 1 }, { ...base, dht, local });
  await dht.start();
  await store.start();
  return store;
}

const store = backend === 'hybrid' ? await hybrid() : local;
const acknowledged = openSync(join(folder, 'acknowledged'), 'a');
// A first write warms up the code and opens the breaker.
await store.put('p', 'first', checksummed('first', 0));
console.log('writing');
/** Four writers run concurrently, and every fifth write goes to a shared key. */
const write = async (writer: number): Promise<never> => {
  for (let n = 0; ; n++) {
    const suffix = n % 5 === 0 ? 'common' : `r${round}-w${writer}-${n}`;
    const version = n % 5 === 0 ? Number(round) * 10_000 + n * 4 + writer : n;
    await store.put('p', suffix, checksummed(suffix, version));
    writeSync(acknowledged, `${suffix} ${version}\n`);
  }
};
await Promise.all([0, 1, 2, 3].map(write));
