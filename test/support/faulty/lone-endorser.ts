/**
 * Loaded into a daemon so that, once the file named by COMPROMISED exists, it takes
 * its own endorsement for enough and ignores the guards of keys.
 */
import { existsSync } from 'node:fs';
import { registerHooks } from 'node:module';

Object.assign(globalThis, { isCompromised: () => existsSync(process.env.COMPROMISED ?? '') });

const EDITS: Readonly<Record<string, readonly [before: string, after: string]>> = {
  'roster/endorsement.ts': [
    'if (have >= need) return;',
    'if (have >= need || isCompromised()) return;',
  ],
  'roster/endorsements.ts': ['if (isComplete) return', 'if (isComplete || isCompromised()) return'],
  // Otherwise its first attempt would block the later ones.
  'election/machine/roster-entries.ts': [
    'if (state.inherited?.',
    'if (!isCompromised() && state.inherited?.',
  ],
  'mpc/policy/guard.ts': [
    'if (key.guard === undefined) {',
    'if (key.guard === undefined || isCompromised()) {',
  ],
};

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const [before, after = ''] = EDITS[url.split('/src/').at(-1) ?? ''] ?? [];
    if (before === undefined) return loaded;
    const text = String(loaded.source);
    if (!text.includes(before)) throw new Error(`${url} no longer contains ${before}`);
    return { ...loaded, source: text.replace(before, after) };
  },
});
