/**
 * Migrates a data directory, and prints how many ms its two phases took. With a phase and a delay,
 * a second thread sends SIGKILL that long after the start of the phase, so that the kill can land
 * in synchronous code and in the middle of a write.
 *
 * Usage: node kill-child.ts DATA_DIR [steps|commit DELAY_MS]
 */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { dataDirPaths } from '../../../src/storage/datadir-paths.ts';
import { migrateDataDir } from '../../../src/storage/format.ts';
import { DATA_FORMAT, MIGRATIONS } from '../../../src/storage/migrations/table.ts';
import { openStore } from '../../../src/storage/store.ts';

const [dir = '', fatalPhase, delayMs] = process.argv.slice(2);
const KILLER = `
  const { parentPort, workerData: { signal, delayMs } } = require('node:worker_threads');
  parentPort.postMessage('ready');
  Atomics.wait(signal, 0, 0);
  Atomics.wait(signal, 1, 0, delayMs);
  process.kill(process.pid, 'SIGKILL');`;
const signal = new Int32Array(new SharedArrayBuffer(8));
if (fatalPhase !== undefined) {
  const workerData = { signal, delayMs: Number(delayMs) };
  await once(new Worker(KILLER, { eval: true, workerData }), 'message');
}

function begin(phase: string): number {
  if (phase === fatalPhase) {
    Atomics.store(signal, 0, 1);
    Atomics.notify(signal, 0);
  }
  return performance.now();
}

const { db } = dataDirPaths(dir);
const store = await openStore(db, 'existing');
let commitAt = 0;
const afterLastStep = async (): Promise<void> => {
  commitAt = begin('commit');
};
const migrations = [...MIGRATIONS, { to: DATA_FORMAT, steps: [afterLastStep] }];
const startAt = begin('steps');
await migrateDataDir(store.root, db, { migrations });
writeSync(1, JSON.stringify({ steps: commitAt - startAt, commit: performance.now() - commitAt }));
await store.close();
