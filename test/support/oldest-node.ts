/** Node 20, the oldest version that the client package supports. */
import { spawnSync } from 'node:child_process';
import { delimiter, join } from 'node:path';

/** The executable, if it is on the PATH. npm puts the pinned runtime ahead of it. */
export const node20: string | undefined = (process.env.PATH ?? '')
  .split(delimiter)
  .map((dir) => join(dir, 'node'))
  .find((path) => spawnSync(path, ['--version'], { encoding: 'utf8' }).stdout?.startsWith('v20.'));
