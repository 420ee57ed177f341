/** The journal survives SIGKILL at any moment (A7, P2, P5). */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Counters } from '../../src/dht/counters.ts';
import { nameOf } from '../../src/dht/rules.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { COMPILE_CACHE } from '../support/compile-cache.ts';
import { quietLogger } from '../support/world.ts';
import { checksummed, KILL_RULES, versionOf } from './kill-records.ts';

const ROUNDS = 12;
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'bzzz-kill-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** Starts a writer process and kills it `ms` after it begins writing. */
async function killed(backend: 'local' | 'hybrid', round: number, ms: number): Promise<void> {
  const program = join(import.meta.dirname, 'kill-child.ts');
  const child: ChildProcess = spawn(
    process.execPath,
    ['--no-warnings', program, folder, backend, String(round)],
    { env: { ...process.env, ...COMPILE_CACHE }, stdio: ['ignore', 'pipe', 'inherit'] },
  );
  const ended = once(child, 'exit');
  try {
    await Promise.race([
      once(child.stdout!, 'data'),
      ended.then(([code]) => Promise.reject(new Error(`the writer ended with ${code}`))),
    ]);
    await new Promise((resolve) => setTimeout(resolve, ms));
  } finally {
    child.kill('SIGKILL');
    expect((await ended)[1]).toBe('SIGKILL');
  }
}

/** Returns the highest acknowledged version of each key. */
function acknowledged(): ReadonlyMap<string, number> {
  const file = join(folder, 'acknowledged');
  const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
  const highest = new Map<string, number>();
  // Skip the last element, which is empty or a truncated line.
  for (const line of text.split('\n').slice(0, -1)) {
    const [suffix = '', version] = line.split(' ');
    highest.set(suffix, Math.max(Number(version), highest.get(suffix) ?? 0));
  }
  return highest;
}

async function check(): Promise<number> {
  const store = await openStore(join(folder, 'db'), 'create');
  try {
    const counters = new Counters();
    const shared = { rules: KILL_RULES, random: systemRandom, log: quietLogger, counters };
    const journal = new Journal({ ...shared, disk: store.root.sub('journal') });
    const wanted = acknowledged();
    for (const [suffix, version] of wanted) {
      const value = await journal.read(KILL_RULES.key('p', suffix));
      expect(value, suffix).toBeDefined();
      const stands = versionOf(value!);
      expect(stands, suffix).toBeGreaterThanOrEqual(version);
      expect(value, suffix).toEqual(checksummed(suffix, stands));
    }
    // Unacknowledged writes must be either complete or absent.
    const listed = new Set<string>();
    for await (const key of journal.keys()) {
      expect(await journal.read(key)).toBeDefined();
      listed.add(nameOf(KILL_RULES.of(key)));
    }
    // Anti-entropy finds the records through this listing.
    for (const suffix of wanted.keys()) expect(listed.has(`p/${suffix}`), suffix).toBe(true);
    expect(counters.get('localCorrupt')).toBe(0);
    await journal.checkDisk();
    return wanted.size;
  } finally {
    await store.close();
  }
}

it.each(['local', 'hybrid'] as const)(
  `%s: all acknowledged writes are intact after each of ${ROUNDS} kills`,
  async (backend) => {
    let before = 0;
    let most = 0;
    for (let round = 0; round < ROUNDS; round++) {
      await killed(backend, round, (round * 53) % 211);
      const kept = await check();
      expect(kept).toBeGreaterThanOrEqual(before);
      most = Math.max(most, kept - before);
      before = kept;
    }
    console.log(`${backend}: ${before} acknowledged records over ${ROUNDS} kills`);
    // Otherwise the kills came before any write, and the test proves nothing.
    expect(most).toBeGreaterThan(10);
  },
);
