/**
 * Measures how store size affects signing, lookup, `status` and restart, after 30,000 and 300,000
 * signatures (`--counts a,b`). Runs only the storage layer, in one process, because the protocol
 * would hide its cost. Reports CPU time and wall time.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { LIMITS } from '../src/base/limits.ts';
import { Journal } from '../src/dht/storage/journal.ts';
import { openResult } from '../src/mpc/protocols/sign/machine/result.ts';
import { ResultOutbox } from '../src/mpc/protocols/sign/outbox.ts';
import { SignatureStore } from '../src/mpc/protocols/sign/signature-store.ts';
import { recordStoreWarnings } from '../src/status/storage-warnings.ts';
import { openStore, type Store } from '../src/storage/store.ts';
import { systemClock, systemRandom } from '../src/system/system.ts';
import { seriesId } from '../src/ucxl/address.ts';
import { decodeCandidates } from '../src/ucxl/records.ts';
import { clusterId } from '../test/mpc/service/cluster.ts';
import { recordRules, resultOf, validatingStoreOn } from '../test/support/results.ts';
import { quietLogger, testSigner } from '../test/support/world.ts';
import { seededKey, seedResults } from './seed-results.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: { counts: { type: 'string', default: '30000,300000' } },
});
const RUNS = 500;
/** The most results that a store holds. It evicts the oldest when 1/64 of its capacity is left. */
const MAX_RESULTS = Math.floor(LIMITS.recordStoreRecords * (63 / 64)) - 3 * RUNS;

const signers = await Promise.all(['ada', 'ben', 'cyd'].map(testSigner));
const [ada] = signers;
if (ada === undefined) throw new Error('nobody signs');
const authors = signers.map(({ peerId }) => peerId);
const kinds = recordRules(ada.peerId);
const bodyOf = (value: Uint8Array): Uint8Array =>
  decodeCandidates(value).candidates[0]?.body ?? new Uint8Array();

/** Opens the components that store results, as the daemon does at startup. */
async function open(store: Store) {
  const { guard, rules, counters } = validatingStoreOn(store, kinds, systemClock, {});
  const { root } = store;
  const journal = new Journal({
    disk: root.sub('records'),
    rules,
    counters,
    random: systemRandom,
    log: quietLogger,
    results: { order: root.sub('records-order'), limit: LIMITS.recordStoreRecords },
    hasCapacity: () => guard.space.hasCapacity,
  });
  guard.beforeEviction((dropped) => journal.drop(dropped));
  const outbox = await ResultOutbox.open({ kv: root.sub('results'), log: quietLogger });
  const answers = new SignatureStore({ kv: root.sub('answers'), log: quietLogger });
  await guard.usedBytes();
  return { guard, rules, counters, journal, outbox, answers };
}

/** Returns the wall time and CPU time per run, in ms. */
async function measure(runs: number, work: (i: number) => Promise<unknown>) {
  const before = process.cpuUsage();
  const times: number[] = [];
  for (let i = 0; i < runs; i++) times.push(await timed(async () => void (await work(i))));
  const { user, system } = process.cpuUsage(before);
  return { ...quantiles(times), cpu: round((user + system) / 1_000 / runs, 3) };
}

const folder = mkdtempSync(join(tmpdir(), 'bzzz-room-'));
const path = join(folder, 'db');
try {
  let planted = 0;
  for (const signatures of values.counts.split(',').map(Number)) {
    let store = await openStore(path, planted === 0 ? 'create' : 'existing');
    const { rules } = validatingStoreOn(store, kinds, systemClock, {});
    const sample = bodyOf(resultOf(kinds, ada, 'sample').value);
    const target = Math.min(signatures, MAX_RESULTS);
    await seedResults(store, { kinds, rules, sample, authors }, planted, target);
    planted = target;
    await store.close();

    let parts: Awaited<ReturnType<typeof open>> | undefined;
    const restart = await measure(1, async () => {
      store = await openStore(path, 'existing');
      parts = await open(store);
    });
    if (parts === undefined) throw new Error('nothing was opened');
    const { guard, journal, outbox, answers, counters } = parts;
    const results = Array.from({ length: RUNS }, (_, i) =>
      resultOf(kinds, ada, `${signatures} ${i}`),
    );
    const sign = await measure(RUNS, async (i) => {
      const { address, key, value } = results[i] as (typeof results)[number];
      const record = bodyOf(value);
      const id = seriesId(address);
      outbox.hold({ address, id, record }, true);
      await Promise.all([outbox.written(), answers.add([openResult(record, clusterId).record])]);
      await journal.write(key, value);
      await guard.store(key, value);
      outbox.drop(id);
    });
    const some = (i: number): number => (i * 7_919) % planted;
    const lookUp = await measure(RUNS, async (i) => {
      const found = await guard.load(seededKey({ kinds, rules }, some(i)).key);
      if (found === undefined) throw new Error(`result ${some(i)} is not there`);
    });
    const status = await measure(RUNS, async () => recordStoreWarnings(guard.space));
    report('room', {
      signatures,
      stored: await guard.records(),
      evicted: counters.get('evicted'),
      restart_ms: restart,
      sign_ms: sign,
      look_up_ms: lookUp,
      status_ms: status,
      used: round(guard.space.fullness.part, 3),
      resident_mb: round(process.memoryUsage.rss() / 1_048_576, 1),
    });
    await store.close();
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
process.exit();
