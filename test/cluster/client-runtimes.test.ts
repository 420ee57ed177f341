/** The packed client on the oldest supported runtime. client-runtimes.long has the other cases. */
import { describe } from 'vitest';
import {
  testAdapters,
  testBackend,
  testCommands,
  usePackedClient,
} from '../client/packed-client.ts';
import { lacksRuntimes } from '../support/runtimes.ts';

describe.skipIf(lacksRuntimes())('the client package', () => {
  usePackedClient();
  testCommands(20);
  testAdapters(20);
  testBackend(20, ['esbuild', 'Jest']);
});
