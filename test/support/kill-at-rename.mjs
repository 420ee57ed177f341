/** A preload that kills its process at step TEST_KILL_AT. There is a step before and after each rename. */
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';

const { rename } = fs;
let left = Number(process.env.TEST_KILL_AT);

function step() {
  if (--left === 0) process.kill(process.pid, 'SIGKILL');
}

fs.rename = async (from, to) => {
  step();
  await rename(from, to);
  step();
};
syncBuiltinESMExports();
