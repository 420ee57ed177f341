/**
 * Measures how costs grow with the length of the roster chain. `--entries 500,5000` sets the
 * lengths, and the first one is the baseline for the ratios.
 */
import { parseArgs } from 'node:util';
import { generateKeyPair } from '@libp2p/crypto/keys';
import type { Epoch, PeerId } from '../src/base/brands.ts';
import { createSigner } from '../src/base/envelope.ts';
import { LIMITS } from '../src/base/limits.ts';
import type { Signer } from '../src/base/ports.ts';
import { type Chain, createChain, extendChain } from '../src/roster/chain.ts';
import { assembleEntry, type Change, type Entry, signBody } from '../src/roster/entry.ts';
import { verifyEntryRecord } from '../src/roster/entry-record.ts';
import { loadRoster, saveRoster } from '../src/roster/store.ts';
import { dataDirPaths } from '../src/storage/datadir.ts';
import { loadIdentity } from '../src/storage/identity.ts';
import { openStore } from '../src/storage/store.ts';
import { Cluster, type TestNode } from '../test/support/cluster.ts';
import { cpuSeconds } from '../test/support/idle.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({ options: { entries: { type: 'string', default: '500,5000' } } });
const sizes = values.entries.split(',').map(Number);
if (!sizes.every((size) => Number.isSafeInteger(size) && size > 0)) {
  throw new Error('--entries takes positive numbers: 500,5000');
}
const STARTS = 3;
const CALLS = 30;
const POLLS = 2_000;

type Measurements = Record<string, number>;

const median = async (runs: number, work: () => Promise<void>): Promise<number> => {
  const times: number[] = [];
  for (let i = 0; i < runs; i++) times.push(await timed(work));
  return quantiles(times).p50;
};

/** Generates entries in which hosts join and leave, for a chain whose only voter is `voter`. */
async function history(chain: Chain, voter: Signer, count: number): Promise<readonly Entry[]> {
  const { clusterId, epoch, term, head } = chain.view;
  const entries: Entry[] = [];
  let guest = '' as PeerId;
  for (let i = 0; i < count; i++) {
    const isNew = i % 2 === 0;
    if (isNew) guest = (await generateKeyPair('Ed25519')).publicKey.toString() as PeerId;
    const change: Change = isNew
      ? { kind: 'admit', peer: guest, role: 'observer', noVoter: true }
      : { kind: 'remove', peer: guest, reason: 'left' };
    const invitation = isNew ? { invitationId: crypto.getRandomValues(new Uint8Array(16)) } : {};
    const body = {
      v: 1 as const,
      epoch: (epoch + i + 1) as Epoch,
      term,
      change,
      time: Date.now(),
      prev: entries.at(-1)?.hash ?? head,
      ...invitation,
    };
    entries.push(assembleEntry(clusterId, body, term, [signBody(clusterId, voter, body, term)]));
  }
  return entries;
}

/**
 * Extends a stopped founder's roster to `size` entries.
 * @returns the chain.
 */
async function lengthen(founder: TestNode, size: number): Promise<Chain> {
  const paths = dataDirPaths(founder.dataDir);
  const key = await loadIdentity(paths);
  if (key === undefined) throw new Error('the founder has no identity');
  const store = await openStore(paths.db, 'existing');
  try {
    const disk = store.root.sub('roster');
    const { chain } = await loadRoster(disk, {});
    const entries = await history(chain, createSigner(key), size - chain.view.epoch);
    await saveRoster(disk, { entries });
    return extendChain(chain, entries).chain;
  } finally {
    await store.close();
  }
}

/** Returns this process's CPU time in ms. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/**
 * Times validation without a daemon: the full chain at startup and on joining, and one entry as a
 * record.
 */
async function checking(chain: Chain): Promise<Measurements> {
  // Flush the cache of verified signatures in envelope.ts by filling it with other signatures.
  const nonMember = createSigner(await generateKeyPair('Ed25519'));
  for (let i = 0; i < 5_000; i++) nonMember.seal('bench', Uint8Array.of(i >> 8, i));
  const entries = chain.links.map((link) => link.entry);
  const began = cpuMs();
  let grown = createChain(chain.genesis);
  for (let i = 0; i < entries.length; i += LIMITS.rosterEntriesPerFrame) {
    grown = extendChain(grown, entries.slice(i, i + LIMITS.rosterEntriesPerFrame)).chain;
  }
  const checked = cpuMs();
  for (let i = 0; i < POLLS; i++) {
    const { body, bytes } = entries[i % Math.min(400, entries.length)] as Entry;
    verifyEntryRecord(chain, body.epoch, bytes);
  }
  return { check_cpu_ms: checked - began, record_cpu_ms: (cpuMs() - checked) / POLLS };
}

interface Started {
  readonly ms: number;
  readonly cpuMs: number;
}

/** Times a daemon's startup until it is ready. The CPU time depends less on machine load. */
async function start(node: TestNode): Promise<Started> {
  const ms = await timed(() => node.start());
  return { ms, cpuMs: 1_000 * cpuSeconds(node.pid) };
}

const summarize = (what: string, starts: readonly Started[]): Measurements => ({
  [`${what}_ms`]: quantiles(starts.map(({ ms }) => ms)).p50,
  [`${what}_cpu_ms`]: quantiles(starts.map(({ cpuMs }) => cpuMs)).p50,
});

async function measure(size: number): Promise<Measurements> {
  const cluster = await Cluster.start(1);
  try {
    const { founder } = cluster;
    await founder.kill('SIGTERM');
    const chain = await lengthen(founder, size);
    const measurements = await checking(chain);
    const restarts: Started[] = [];
    for (let i = 0; i < STARTS; i++) {
      restarts.push(await start(founder));
      if (i + 1 < STARTS) await founder.kill('SIGTERM');
    }
    Object.assign(measurements, summarize('restart', restarts));
    measurements.status_ms = await median(
      CALLS,
      async () => void (await founder.get('/v1/status')),
    );
    measurements.roster_ms = await median(
      CALLS,
      async () => void (await founder.get('/v1/roster')),
    );
    const joins: Started[] = [];
    for (let i = 0; i < STARTS; i++) {
      const node = await cluster.prepare('observer');
      joins.push(await start(node));
      await node.kill('SIGTERM');
    }
    return { ...measurements, ...summarize('join', joins) };
  } finally {
    await cluster.stop();
  }
}

let reference: Measurements | undefined;
for (const entries of sizes) {
  const measurements = await measure(entries);
  reference ??= measurements;
  for (const [what, ms] of Object.entries(measurements)) {
    const ratio = round(ms / (reference[what] ?? Number.NaN));
    report('roster', { entries, what, ms: round(ms, 3), ratio });
  }
}
process.exit();
