/**
 * A module hook that replaces `base/envelope` with the simulator's fake signatures. Import it
 * before anything else. A cluster signs and verifies hundreds of envelopes per seed, so real
 * Ed25519 would dominate the run time.
 */
import { registerHooks } from 'node:module';

const real = new URL('../../../src/base/envelope.ts', import.meta.url).href;
const toy = new URL('./envelope.ts', import.meta.url).href;

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context);
    return found.url === real ? { ...found, url: toy } : found;
  },
});
