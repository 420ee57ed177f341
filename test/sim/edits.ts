/** A module loader hook that edits source files as they are loaded. */
import { registerHooks } from 'node:module';
import type { Edit } from './mutants.ts';

const root = new URL('../../', import.meta.url);

/** Loading a file throws if it lacks an edit's snippet. */
export function applyEdits(edits: readonly Edit[]): void {
  const byUrl = Map.groupBy(edits, ({ file }) => new URL(file, root).href);

  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      const here = byUrl.get(url);
      if (here === undefined || loaded.source == null) return loaded;
      const { source: bytes } = loaded;
      const text = typeof bytes === 'string' ? bytes : new TextDecoder().decode(bytes);
      const source = here.reduce((now, { snippet, replacement }) => {
        if (!now.includes(snippet)) throw new Error(`${url} lacks the snippet: ${snippet}`);
        return now.replace(snippet, () => replacement);
      }, text);
      return { ...loaded, source };
    },
  });
}
