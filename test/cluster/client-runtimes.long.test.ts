/** The packed client with each supported module system, bundler and test runner. */
import { describe } from 'vitest';
import {
  testBackend,
  testBrowserAdapters,
  testTypes,
  usePackedClient,
} from '../client/packed-client.ts';
import { lacksRuntimes } from '../support/runtimes.ts';

describe.skipIf(lacksRuntimes())('the client package', () => {
  usePackedClient();
  testBackend([
    'import',
    'require',
    'esbuild from CommonJS',
    'esbuild to an ES module',
    'webpack',
    'webpack from CommonJS',
    'Vitest',
  ]);
  testBrowserAdapters();
  testTypes();
});
