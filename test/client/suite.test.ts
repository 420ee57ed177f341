/**
 * Runs the shared client suite on the mock backend. test/daemons/client.test.ts runs it with real
 * daemons.
 */
import { connect } from '../../src/client/node/connect.ts';
import { clientSuite } from './suite.ts';

clientSuite('on the backend mock', async () => ({
  bzzz: connect({ backend: 'mock' }),
  key: 'release',
  task: 'mock',
  end: async () => undefined,
}));
