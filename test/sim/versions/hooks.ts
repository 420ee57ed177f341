/**
 * A module loader hook that shrinks the sizes of responses and batches, so that the simulator's short
 * histories need as many steps as long ones do in production. Import it first.
 */
import { registerHooks } from 'node:module';

const folder = new URL('../../../src/ucxl/versions/', import.meta.url).href;
const SMALLER: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
  'sync/wire.ts': [
    ['MAX_RESPONSE_BYTES = 524_288', 'MAX_RESPONSE_BYTES = 1_500'],
    ['MAX_IDS = 8_192', 'MAX_IDS = 4'],
    ['MAX_WANTS = 1_024', 'MAX_WANTS = 3'],
    // A response can have more dropped parents than the smaller `MAX_IDS`.
    ['dropped: z.array(versionId).max(MAX_IDS)', 'dropped: z.array(versionId)'],
    ['floors: z.array(envelope).max(MAX_IDS)', 'floors: z.array(envelope)'],
  ],
  'sync/sync-server.ts': [['[...dropped].slice(0, MAX_IDS)', '[...dropped]']],
  'erase/compactor.ts': [['BATCH_SIZE = 256', 'BATCH_SIZE = 3']],
  'erase/purges.ts': [['ERASURE_PAGE = 32_768', 'ERASURE_PAGE = 3']],
  'erase/stored-history.ts': [['BATCH_SIZE = 512', 'BATCH_SIZE = 4']],
};

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const edits = url.startsWith(folder) ? SMALLER[url.slice(folder.length)] : undefined;
    if (edits === undefined || loaded.source == null) return loaded;
    const source = edits.reduce((text, [large, small]) => {
      if (!text.includes(large)) throw new Error(`${large} was not found in ${url}`);
      return text.replace(large, small);
    }, Buffer.from(loaded.source as Uint8Array).toString());
    return { ...loaded, source };
  },
});
