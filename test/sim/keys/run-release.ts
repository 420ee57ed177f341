/**
 * Runs the key simulator against release 0.2.0. See `runCommand` in ../seeds.ts for the options.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { RELEASE } = await import('./release.ts');
const { keySimulator } = await import('./run-seed.ts');

await runCommand(keySimulator('keys-release', RELEASE));
