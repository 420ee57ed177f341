/**
 * A module hook that replaces expensive cryptography with the simulator's stand-ins. Import it
 * before anything else. A cluster signs and verifies hundreds of envelopes per seed, so real
 * Ed25519 would dominate the run time. For ECDSA, the group, the OTs and the multiplication are
 * replaced too. The three signing rounds and their checks are the real ones.
 */
import { registerHooks } from 'node:module';
import { IS_ECDSA } from './mode.ts';

const source = (path: string): string => new URL(`../../../src/${path}`, import.meta.url).href;
const own = (path: string): string => new URL(path, import.meta.url).href;

const replacements = new Map([
  [source('base/envelope.ts'), own('envelope.ts')],
  [source('mpc/protection/curve25519.ts'), own('curve25519.ts')],
]);
if (IS_ECDSA) {
  const dkls = (name: string): string => source(`threshold/dkls/${name}.ts`);
  replacements.set(dkls('curves'), own('ecdsa/curves.ts'));
  for (const name of ['base-ot', 'extension', 'vole'])
    replacements.set(dkls(name), own('ecdsa/ot.ts'));
}

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context);
    const isDerivation =
      found.url === source('threshold/derivation/derive.ts') &&
      context.parentURL === source('mpc/policy/request-options.ts');
    if (isDerivation) return { ...found, url: own('derive.ts') };
    const isVerifier =
      found.url === source('threshold/suites/ecdsa.ts') &&
      context.parentURL === source('mpc/protocols/sign/machine/result.ts');
    const url = IS_ECDSA && isVerifier ? own('ecdsa/curves.ts') : replacements.get(found.url);
    return url === undefined ? found : { ...found, url };
  },
});
