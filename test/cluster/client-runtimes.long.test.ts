/** The packed client with each supported runtime, module system, bundler and test runner. */
import { describe } from 'vitest';
import {
  testAdapters,
  testBackend,
  testBrowserAdapters,
  testCommands,
  testTypes,
  usePackedClient,
} from '../client/packed-client.ts';
import { lacksRuntimes } from '../support/runtimes.ts';

describe.skipIf(lacksRuntimes())('the client package', () => {
  usePackedClient();
  testCommands(22);
  // This project's version of Vitest does not run on Node 20.
  testBackend(20, ['import', 'require', 'esbuild to an ES module', 'webpack']);
  testBackend(22, ['import', 'require', 'esbuild from CommonJS', 'Jest', 'Vitest']);
  testBackend(24, ['import', 'require', 'esbuild', 'webpack from CommonJS', 'Jest', 'Vitest']);
  testAdapters(24);
  testBrowserAdapters();
  testTypes();
});
