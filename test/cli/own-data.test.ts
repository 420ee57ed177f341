/** Which node's settings `bzzz config` shows: the user's own or the system service's. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { settingsToShow } from '../../src/cli/commands/local-node.ts';
import { Context, type SharedOptions } from '../../src/cli/terminal/context.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-shown-'));
  await writeFile(join(home, 'service.yaml'), 'log.level: debug\n', { mode: 0o600 });
});
afterAll(() => rm(home, { recursive: true }));

const shown = async (options: SharedOptions, isInstalled: boolean) => {
  const context = new Context(options, new Map(), new AbortController().signal, {
    out: process.stdout,
    err: process.stderr,
    stdin: process.stdin,
    env: { HOME: home, BZZZ_LOG_LEVEL: 'error' },
  });
  const service = {
    dataDir: join(home, 'service'),
    config: join(home, 'service.yaml'),
    groupSocket: join(home, 'group.sock'),
  };
  const found = await settingsToShow(context, async () => isInstalled, service);
  return [found.isOfService, found.effective.config.logLevel];
};

it('`config` shows the settings of the node that other commands connect to', async () => {
  expect(await shown({}, true)).toEqual([true, 'debug']);
  expect(await shown({}, false)).toEqual([false, 'error']);
  expect(await shown({ dataDir: home }, true)).toEqual([false, 'error']);
});
