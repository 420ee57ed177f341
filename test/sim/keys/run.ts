/**
 * Command-line entry point of the key simulator. See `runCommand` in ../seeds.ts for the options.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { KEY_SIMULATOR } = await import('./run-seed.ts');

await runCommand(KEY_SIMULATOR);
