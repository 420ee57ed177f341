/**
 * Preloaded into a daemon. On SIGUSR2 it collects garbage and writes the memory usage to the file
 * `heap` next to the data directory. If HEAP_SNAPSHOT is set, it also writes a heap snapshot.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { getHeapSpaceStatistics, setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc');
const file = `${process.env.BZZZ_DATA_DIR}/../heap`;

process.on('SIGUSR2', async () => {
  gc();
  // Collect again to free what the finalizers released.
  await sleep(50);
  gc();
  const { rss, heapUsed, external, arrayBuffers } = process.memoryUsage();
  // The trusted spaces hold bytecode and the compiler's tables, such as deoptimization data.
  const code = getHeapSpaceStatistics()
    .filter(({ space_name }) => /code|trusted/.test(space_name))
    .reduce((sum, { space_used_size }) => sum + space_used_size, 0);
  if (process.env.HEAP_SNAPSHOT !== undefined) {
    writeHeapSnapshot(`${process.env.HEAP_SNAPSHOT}/${process.pid}-${Date.now()}.heapsnapshot`);
  }
  writeFileSync(`${file}.new`, JSON.stringify({ rss, heapUsed, external, arrayBuffers, code }));
  renameSync(`${file}.new`, file);
});
