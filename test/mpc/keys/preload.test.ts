/** Tests when libsecp256k1 is loaded. */
import { afterEach, expect, it, vi } from 'vitest';
import type { Logger } from '../../../src/base/ports.ts';
import type { SuiteName } from '../../../src/threshold/suite-names.ts';

afterEach(() => {
  vi.doUnmock('node:module');
  vi.resetModules();
});

/** Starts with a key of this suite, and with `load` in place of `require`. */
async function start(suite: SuiteName, load: () => unknown) {
  vi.resetModules();
  vi.doMock('node:module', () => ({ createRequire: () => load }));
  const { preloadForKeys } = await import('../../../src/mpc/keys/preload.ts');
  const [onChange, error] = [vi.fn(), vi.fn()];
  preloadForKeys({ list: () => [{ key: { suite } }], onChange }, { error } as unknown as Logger);
  return { add: (suite: SuiteName) => onChange.mock.calls[0]![0]({ key: { suite } }), error };
}

it.each(['secp256k1', 'secp256k1-tr', 'ecdsa-secp256k1'] as const)(
  'is loaded at startup for a stored %s key',
  async (suite) => {
    const load = vi.fn(() => ({}));
    await start(suite, load);
    expect(load).toHaveBeenCalledOnce();
  },
);

it('is loaded when the first such key arrives, and a failure is only logged', async () => {
  const load = vi.fn(() => {
    throw new Error('no such file');
  });
  const { add, error } = await start('ed25519', load);
  add('ecdsa-p256');
  expect(load).not.toHaveBeenCalled();
  add('secp256k1');
  expect(error).toHaveBeenCalledOnce();
});
