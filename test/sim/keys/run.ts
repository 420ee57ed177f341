/** The command line of the key simulator. `runCommand` in ../seeds.ts has the options. */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { CURRENT } = await import('./current.ts');
const { recover } = await import('./recovery.ts');
const { keySimulator } = await import('./run-seed.ts');

await runCommand(keySimulator('sim:keys', CURRENT, recover));
