/**
 * Preloaded into a daemon to count the timers that fire. On SIGUSR2 it writes the total to the file
 * `timers` next to the data directory.
 */
import { createHook } from 'node:async_hooks';
import { renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const file = join(dirname(process.env.BZZZ_DATA_DIR), 'timers');
const timers = new Set();
let fired = 0;

createHook({
  init: (id, type) => type === 'Timeout' && timers.add(id),
  before: (id) => (fired += Number(timers.has(id))),
}).enable();

process.on('SIGUSR2', () => {
  writeFileSync(`${file}.new`, String(fired));
  renameSync(`${file}.new`, file);
});
