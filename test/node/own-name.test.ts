/** Tests which name a host announces. */
import { expect, it } from 'vitest';
import type { Config } from '../../src/config/config.ts';
import { ownName } from '../../src/net/members/own-name.ts';
import { memoryKeyValue } from '../support/world.ts';

const settings = (nodeName: string, layer: 'default' | 'env') => ({
  config: { nodeName } as Config,
  origins: new Map([['nodeName', { layer, label: layer }]] as const),
});

it("uses an explicit setting at once, and the system's host name only after it changes", async () => {
  const store = memoryKeyValue();
  const named = (name: string, layer: 'default' | 'env', admittedAs?: string): Promise<string> =>
    ownName(settings(name, layer), store, admittedAs);
  expect(await named('vm', 'default')).toBe('vm');
  // The host was named with `bzzz init --node-name attic`, and the daemon has no name setting.
  expect(await named('vm', 'default', 'attic')).toBe('attic');
  expect(await named('cellar', 'env', 'attic')).toBe('cellar');
  expect(await named('roof', 'default', 'attic')).toBe('roof');
});
