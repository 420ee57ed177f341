/**
 * Module loader hook for mutation tests. Preloaded with `node --import`, it applies the edits in
 * `SIM_EDITS` to source files as they are loaded (see mutate.ts).
 */
import { registerHooks } from 'node:module';
import type { Edit } from './mutants.ts';

const root = new URL('../../', import.meta.url);
const edits = JSON.parse(process.env.SIM_EDITS ?? '[]') as readonly Edit[];
const byUrl = Map.groupBy(edits, ({ file }) => new URL(file, root).href);

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const here = byUrl.get(url);
    if (here === undefined || loaded.source == null) return loaded;
    const { source: bytes } = loaded;
    const text = typeof bytes === 'string' ? bytes : new TextDecoder().decode(bytes);
    const source = here.reduce(
      (now, { snippet, replacement }) => now.replace(snippet, () => replacement),
      text,
    );
    return { ...loaded, source };
  },
});
