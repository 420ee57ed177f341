/**
 * Module loader hook for mutation tests. Preloaded with `node --import`, it applies the edits in
 * `SIM_EDITS` to source files as they are loaded (see mutate.ts).
 */
import { applyEdits } from './edits.ts';
import type { Edit } from './mutants.ts';

applyEdits(JSON.parse(process.env.SIM_EDITS ?? '[]') as readonly Edit[]);
