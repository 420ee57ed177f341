/** Settings for tests that create components without loading a configuration. */
import type { Config } from '../../src/config/config.ts';
import { LiveSettings } from '../../src/config/live-settings.ts';
import { resolveConfig } from '../../src/config/resolve.ts';

const { config: DEFAULTS } = resolveConfig({
  flags: new Map(),
  env: {},
  file: undefined,
  hostContext: { home: '/nonexistent', xdgDataHome: undefined, hostName: 'test', terminal: false },
});

/** The default settings with some values replaced. The values are not validated. */
export const testSettings = (overrides: Partial<Config> = {}): LiveSettings =>
  new LiveSettings({ ...DEFAULTS, ...overrides });
