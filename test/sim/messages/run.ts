/** Command-line entry point for run-seed.ts. See `runCommand` in ../seeds.ts for the options. */
import { applyEdits } from '../edits.ts';
import { PROBE_EDITS } from './probes.ts';

// The program must be loaded after this, and so cannot be imported statically.
applyEdits(PROBE_EDITS);
const { runCommand } = await import('../seeds.ts');
const { explanations, NO_STATS, runSeed } = await import('./run-seed.ts');

const isLong = process.argv.includes('--long');
const topic = process.argv.includes('--proposals') ? 'election/propose' : undefined;
// bzzz refuses group-writable files.
process.umask(0o022);
await runCommand({
  name: 'messages',
  none: NO_STATS,
  flags: [...(isLong ? ['long'] : []), ...(topic ? ['proposals'] : [])],
  runSeed: (seed, isTraced) => runSeed(seed, isTraced, isLong ? 4 : 1, topic),
  explain: async (seed) => explanations.get(seed) ?? [],
  summarize: ({ stats: { generated, handled, tampered, decoded } }) =>
    `${generated} messages sent, ${handled} handled without an error, ` +
    `${tampered} mutated in flight, ${decoded} payloads decoded`,
});
