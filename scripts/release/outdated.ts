/**
 * Lists newer releases of Node.js and the runtime packages, as Markdown: `npm run release:outdated`.
 * It exits with 1 if `npm run release` would refuse the locked versions.
 * @module
 */
import { parseArgs } from 'node:util';
import { runMain } from '../program.ts';
import { root } from '../root.ts';
import { bulletList, checkUpdates } from './updates.ts';

await runMain(import.meta, () => {
  // Rejects all arguments.
  parseArgs({});
  const { blocking, optional } = checkUpdates(root);
  if (blocking.length === 0) {
    process.stdout.write('No update is required for a release.\n');
  } else {
    process.stdout.write(`Blocking a release:\n\n${bulletList(blocking)}`);
    process.exitCode = 1;
  }
  if (optional.length > 0) process.stdout.write(`\nOptional updates:\n\n${bulletList(optional)}`);
});
