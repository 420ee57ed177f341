/**
 * Command-line entry point of the key simulator. See `runCommand` in ../seeds.ts for the options.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { CURRENT } = await import('./current.ts');
const { recover } = await import('./recovery.ts');
const { keySimulator } = await import('./run-seed.ts');

await runCommand(keySimulator('keys', CURRENT, recover));
