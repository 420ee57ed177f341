/**
 * Vitest configuration of `npm run coverage:election`, which fails unless the election's own tests
 * cover every line of `src/election` outside `jobs`, and every branch of the state machine. These
 * tests run in virtual time, and the setup file fixes the seed of the property tests, so the result
 * does not depend on chance.
 */
import { resolve } from 'node:path';
import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    root: resolve(import.meta.dirname, '../..'),
    include: ['test/election/**/*.test.ts'],
    // The failover measurements are slow and cover no additional line.
    exclude: ['test/election/jobs/**', 'test/election/failover-time.test.ts'],
    setupFiles: ['test/election/fixed-seed.ts'],
    isolate: false,
    testTimeout: 300_000,
    reporters: ['dot'],
    coverage: {
      enabled: true,
      include: ['src/election/**/*.ts'],
      exclude: ['src/election/jobs/**'],
      reporter: [['text', { skipFull: true }]],
      thresholds: { lines: 100, 'src/election/machine/**': { branches: 100 } },
    },
  },
});
