/** Node 20, the oldest version that the client package supports. */
import { spawnSync } from 'node:child_process';
import { delimiter, join } from 'node:path';

/** The executable, if it is on the PATH. npm puts the pinned runtime ahead of it. */
export const node20: string | undefined = (process.env.PATH ?? '')
  .split(delimiter)
  .map((dir) => join(dir, 'node'))
  .find((path) => spawnSync(path, ['--version'], { encoding: 'utf8' }).stdout?.startsWith('v20.'));

/** A script for `node --require` that deletes the functions that Node gained after 20.11. */
export const AS_NODE_20_11 = `delete URL.parse;
delete process.getBuiltinModule;
delete process.availableMemory;
delete process.loadEnvFile;
delete require('node:crypto').hash;
delete require('node:zlib').crc32;
delete require('node:util').parseEnv;
delete require('node:util').styleText;
require('node:module').syncBuiltinESMExports();
`;
