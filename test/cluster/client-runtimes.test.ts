/** The packed client's commands and library. client-runtimes.long has the slower cases. */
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
  testCommands();
  testAdapters();
  testBackend(['esbuild', 'Jest']);
});
