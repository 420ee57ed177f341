/**
 * Module hooks of the lifecycle simulator. Import this file before the code under test. It installs
 * the other simulators' stand-ins for expensive functions, and lowers some limits so far that hosts
 * evict sessions and changes, and a certificate can fill up, within one seed.
 */
import '../keys/hooks.ts';
import '../sessions/hooks.ts';
import { applyEdits } from '../edits.ts';

const TINY_LIMITS = [
  ['src/base/limits.ts', 'sessionHistory: ', '1_024', 2],
  ['src/mpc/sessions/store.ts', 'EVICTION_BATCH = ', '32', 0],
  ['src/mpc/runtime/registry.ts', 'MAX_ENDED_SESSIONS = ', '64', 2],
  ['src/mpc/changes/ended.ts', 'MAX_ENDED_CHANGES = ', '64', 4],
  ['src/mpc/join-token.ts', 'LEDGER_ENTRIES = ', '4 * LIMITS.activeSessions', 2],
  ['src/mpc/certificate/encoding.ts', 'MAX_LINKS = ', '256', 16],
] as const;

applyEdits(
  TINY_LIMITS.map(([file, name, real, tiny]) => ({
    file,
    snippet: name + real,
    replacement: name + tiny,
  })),
);

// Toy pass keys are hashes, not points.
applyEdits([
  {
    file: 'src/mpc/protection/recovery-list.ts',
    snippet: ' && isSafe(key)',
    replacement: '',
  },
]);

// A faulty host applies no access list, so that its requests reach the honest holders.
applyEdits([
  {
    file: 'src/mpc/runtime/users.ts',
    snippet: 'const lists = deps.access?.lists;',
    replacement: 'if (deps.access?.isFaulty) return undefined; const lists = deps.access?.lists;',
  },
]);
