/** Warnings about files that are removed while the daemon runs. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { loadConfig } from '../../src/config/load.ts';
import { ResourceWatcher } from '../../src/daemon/resource-watcher.ts';
import { quietLogger, testClock } from '../support/world.ts';

async function watching(name: string) {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-watcher-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = join(dir, name);
  const env = {
    BZZZ_DATA_DIR: dir,
    ...(name === 'passphrase' && { BZZZ_KEY_PASSPHRASE_FILE: path }),
  };
  const { config } = await loadConfig({ env });
  const logged: string[] = [];
  const log = { ...quietLogger, warn: (_: object, text: string) => void logged.push(text) };
  return { path, logged, watcher: new ResourceWatcher(config, { clock: testClock(), log }) };
}

it.each(['identity.key', 'share.key', 'http.key', 'genesis.cbor', 'config.yaml', 'passphrase'])(
  'reports %s until it is back, and does not recreate it',
  async (name) => {
    const { path, logged, watcher } = await watching(name);
    writeFileSync(path, '');
    await watcher.check();
    rmSync(path);
    await watcher.check();
    expect(watcher.warnings()).toEqual([]);
    for (let i = 0; i < 3; i++) await watcher.check();
    const text = expect.stringContaining(path);
    expect(watcher.warnings()).toMatchObject([{ id: 'file-missing', text }]);
    expect([logged, existsSync(path)]).toEqual([[text], false]);
    writeFileSync(path, '');
    await watcher.check();
    expect(watcher.warnings()).toEqual([]);
  },
);
