/**
 * Runs the shared client suite on the mock backend. test/daemons/client.test.ts runs it with real
 * daemons.
 */

import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/node/connect.ts';
import { ECDSA_SUITES, FROST_SUITES } from '../../src/threshold/suite-names.ts';
import { keySuite } from './key-suite.ts';
import { clientSuite } from './suite.ts';

clientSuite('on the backend mock', async () => ({
  bzzz: connect({ backend: 'mock' }),
  key: 'release',
  task: 'mock',
  end: async () => undefined,
}));

keySuite('on the backend mock', () => connect({ backend: 'mock' }));

it("the daemon's verifiers accept the mock's signatures, for every suite and any name", async () => {
  const bzzz = connect({ backend: 'mock' });
  onTestFinished(() => bzzz.close());
  const suites = [...FROST_SUITES, ...ECDSA_SUITES];
  for (const suite of suites) await bzzz.createKey(suite, { suite });
  for (const name of [...suites, 'Never Created']) {
    const { signature } = await bzzz.sign(name, 'one');
    expect(await bzzz.verify(name, 'one', signature), name).toBe(true);
    expect(await bzzz.verify(name, 'two', signature), name).toBe(false);
  }
});
