/** `config set` and `config unset`: the changes to the file, the output, and the undo command. */
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { LiveSettings } from '../../src/config/live-settings.ts';
import { loadConfig } from '../../src/config/load.ts';
import { ConfigReloader } from '../../src/node/config-reload.ts';
import { EventLog } from '../../src/system/log/events.ts';
import { systemClock } from '../../src/system/system.ts';
import { UserFile } from '../../src/system/user-file.ts';
import { Harness } from '../api/harness.ts';
import { quietLogger } from '../support/world.ts';
import { inProcess, type Ran } from './harness.ts';

let h: Harness;
let settings: ConfigReloader;
let file: string;
/** The log levels that were applied. */
const levels: string[] = [];

beforeAll(async () => {
  h = await Harness.start();
  file = join(h.dir, 'config.yaml');
});
afterAll(() => h.stop());
beforeEach(() => {
  rmSync(file, { force: true });
  levels.length = 0;
});

/** Simulates the settings of a daemon that starts with this configuration file. */
async function daemon(text?: string): Promise<void> {
  if (text !== undefined) writeFileSync(file, text, { mode: 0o600 });
  const load = (fileText?: string) =>
    loadConfig({
      env: { BZZZ_DATA_DIR: h.dir },
      terminal: false,
      ...(fileText === undefined ? {} : { fileText }),
    });
  const effective = await load();
  const nothing = (): void => {};
  settings = new ConfigReloader(effective, {
    load,
    setLogLevel: (level) => void levels.push(level),
    node: {
      deps: { log: quietLogger, events: new EventLog(systemClock) },
      backends: { set: () => [] as never },
      liveSettings: new LiveSettings(effective.config),
      records: { backends: { configure: nothing }, resolver: { configure: nothing } },
      network: { announcer: { update: nothing } },
    },
  });
  h.node.set('changeSetting', (change) => settings.set(change));
}

const run = (line: string): Promise<Ran> =>
  inProcess(line.split(' '), { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

/** Runs a command and returns its output, with the file's path replaced by `FILE`. */
async function type(line: string): Promise<string> {
  const ran = await run(line);
  expect(ran.code, ran.stderr).toBe(0);
  return ran.stdout.replaceAll(file, 'FILE');
}

const backIn = (printed: string): string => /to undo, run: bzzz (.*)\n$/.exec(printed)?.[1] ?? '';

describe('config set', () => {
  it('does not reset the other settings if the file was removed', async () => {
    await daemon();
    await type('config set log.level debug');
    rmSync(file);
    const change = 'config set sessions.timeout 2m';
    expect((await run(change)).stderr).toContain('was removed');
    expect([await settings.reload(), levels]).toEqual([undefined, ['debug']]);
    const checkStart = () =>
      inProcess(['config', 'check', '--data-dir', h.dir], {
        home: h.dir,
        env: { BZZZ_CONTROL_SOCKET: `${h.path}2` },
      });
    expect(await checkStart()).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('was removed'),
    });
    writeFileSync(file, '', { mode: 0o600 });
    expect(await settings.reload()).toMatchObject({ applied: ['log.level'] });
    expect(await checkStart()).toMatchObject({ code: 0 });
  });

  it('reads a secret from stdin, and saves it only in a file that others cannot read', async () => {
    await daemon('');
    const save = () =>
      inProcess(['config', 'set', 'notify.url', '-'], {
        home: h.dir,
        env: { BZZZ_CONTROL_SOCKET: h.path },
        input: '\ufeffhttp://127.0.0.1:9/hook \r\n',
      });
    chmodSync(file, 0o644);
    expect((await save()).stderr).toContain('notify.url is secret, but all users can read');
    expect(readFileSync(file, 'utf8')).toBe('');
    chmodSync(file, 0o640);
    expect(await save()).toMatchObject({ code: 0 });
    expect(readFileSync(file, 'utf8')).toBe('notify.url: http://127.0.0.1:9/hook\n');
  });

  it('waits for the lock, and keeps the edit of its holder', async () => {
    await daemon('');
    let setting: Promise<string>;
    {
      await using locked = await UserFile.lock(file);
      setting = type('config set log.level debug');
      await sleep(300);
      await locked.write(Buffer.from('# mine\n'));
    }
    await setting;
    expect(readFileSync(file, 'utf8')).toBe('# mine\nlog.level: debug\n');
  });

  it('can be undone to a default by removing the line', async () => {
    await daemon('# mine\n');
    const set = await type('config set log.level debug');
    expect(set).toBe(
      'changed log.level and saved it to FILE\n' +
        'previous value: info (default); to undo, run: bzzz config unset log.level\n',
    );
    expect(await type(backIn(set))).toBe(
      'removed log.level from FILE; the value is now info\n' +
        'previous value: debug; to undo, run: bzzz config set log.level debug\n',
    );
    expect([readFileSync(file, 'utf8'), levels]).toEqual(['# mine\n', ['debug', 'info']]);
  });

  it("can be undone to the file's previous value", async () => {
    await daemon('log: {level: info}\n');
    const back = backIn(await type('config set log.level debug'));
    expect(back).toBe('config set log.level info');
    await type(back);
    expect(readFileSync(file, 'utf8')).toBe('log: {level: info}\n');
  });

  it('can be undone to an empty key by removing it', async () => {
    await daemon('log.level:\n');
    expect(backIn(await type('config set log.level debug'))).toBe('config unset log.level');
  });

  it('can be undone to no value', async () => {
    await daemon();
    const set = await type('config set versions.keep 30');
    expect(set).toMatch(/^previous value: none; to undo, run: /m);
    expect(await type(backIn(set))).toMatch(/^removed versions.keep from .* is now none$/m);
  });

  it('can be undone if the value came from a legacy setting', async () => {
    await daemon('dht.enabled: false\n');
    const set = await type('config set dht.backend local');
    expect(set).toMatch(/^previous value: local; to undo, run: bzzz config unset dht.backend$/m);
    expect(await type(backIn(set))).toMatch(/^removed dht.backend from .* is now local$/m);
  });
});

describe('config unset', () => {
  it('reports a setting that is not in the file, and writes nothing', async () => {
    await daemon();
    expect(await type('config unset log.level')).toBe(
      'log.level is not set in FILE; the value is now info\n',
    );
    expect(await type('config unset dht.replication')).toMatch(
      /^dht.replication is not set in FILE/,
    );
    expect(existsSync(file)).toBe(false);
  });

  it('ends a temporary change', async () => {
    await daemon();
    await type('config set log.level debug --temporary');
    expect(await type('config unset log.level')).toBe(
      'log.level is not set in FILE; the value is now info\n',
    );
    expect(levels).toEqual(['debug', 'info']);
  });

  it('does not change the file with --temporary', async () => {
    await daemon('log.level: warn\n');
    expect(await type('config unset log.level --temporary')).toBe(
      'log.level is info until the next restart or reload\n',
    );
    expect([readFileSync(file, 'utf8'), levels]).toEqual(['log.level: warn\n', ['info']]);
  });

  it('tells an interactive user about the side effects of election timing', async () => {
    await daemon();
    const env = { BZZZ_CONTROL_SOCKET: h.path };
    const advice = async (line: string): Promise<string> =>
      (await inProcess(line.split(' '), { home: h.dir, env, terminal: true })).stderr;
    expect(await advice('config set BZZZ_ELECTION_TIMEOUT 1s --after-restart')).toMatch(
      /^note: while election.timeout is set, idle hosts use more CPU time/,
    );
    expect(await advice('config unset election.timeout --after-restart')).toBe('');
    expect(await advice('config set log.level debug')).toBe('');
  });

  it('defers to a restart only with --after-restart', async () => {
    await daemon('dht.replication: 3\n');
    expect(await run('config unset dht.replication')).toMatchObject({ code: 8, stdout: '' });
    expect(await type('config unset dht.replication --after-restart')).toBe(
      'removed dht.replication from FILE; the value will be 5 after a restart\n' +
        'previous value: 3; to undo, run: bzzz config set dht.replication 3 --after-restart\n',
    );
    expect(readFileSync(file, 'utf8')).toBe('');
  });
});
