/**
 * Preloaded into a daemon to measure event loop stalls. On SIGUSR2 it writes the longest stall
 * since the previous signal, in ms, to the file `loop` next to the data directory. It counts only
 * the thread's own CPU time, so other programs do not affect the result.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const SAMPLE_INTERVAL_MS = 10;
const file = join(dirname(process.env.BZZZ_DATA_DIR), 'loop');

let before = process.threadCpuUsage();
let longestMs = 0;
setInterval(() => {
  const now = process.threadCpuUsage();
  const usedMs = (now.user - before.user + now.system - before.system) / 1_000;
  longestMs = Math.max(longestMs, usedMs);
  before = now;
}, SAMPLE_INTERVAL_MS).unref();

process.on('SIGUSR2', () => {
  writeFileSync(`${file}.new`, String(Math.round(longestMs)));
  renameSync(`${file}.new`, file);
  longestMs = 0;
});
