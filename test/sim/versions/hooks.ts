/**
 * A module loader hook that shrinks the response limits of version sync, so that the simulator's
 * short histories need as many round trips as long ones do in production. Import it first.
 */
import { registerHooks } from 'node:module';

const wire = new URL('../../../src/ucxl/versions/sync/wire.ts', import.meta.url).href;
const SMALLER = [
  ['MAX_RESPONSE_BYTES = 524_288', 'MAX_RESPONSE_BYTES = 1_500'],
  ['MAX_IDS = 8_192', 'MAX_IDS = 4'],
  ['MAX_WANTS = 1_024', 'MAX_WANTS = 3'],
] as const;

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    if (url !== wire || loaded.source == null) return loaded;
    const source = SMALLER.reduce((text, [large, small]) => {
      if (!text.includes(large)) throw new Error(`${large} was not found in ${wire}`);
      return text.replace(large, small);
    }, Buffer.from(loaded.source as Uint8Array).toString());
    return { ...loaded, source };
  },
});
