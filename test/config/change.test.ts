/**
 * Tests how `config set` and `config unset` plan and write a change, and which changes they reject.
 */
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { planChange, type SettingChange } from '../../src/config/change.ts';
import { loadConfig } from '../../src/config/load.ts';
import { editConfigFile } from '../../src/config/replace-file.ts';

let dir: string;
let file: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'bzzz-config-'));
  file = join(dir, 'config.yaml');
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const plan = (change: Partial<SettingChange>, env: Record<string, string> = {}) =>
  planChange(
    { key: 'log.level', value: 'debug', afterRestart: false, temporary: false, ...change },
    (fileText) =>
      loadConfig({
        env: { BZZZ_DATA_DIR: dir, ...env },
        terminal: false,
        ...(fileText === undefined ? {} : { fileText }),
      }),
  );

describe('planChange', () => {
  it('returns the new settings and file text without writing anything', async () => {
    const { before, after, text, ...planned } = await plan({ value: 'DEBUG' });
    expect(planned).toEqual({ key: 'logLevel', file, oldText: '', wasInFile: false });
    expect([before.config.logLevel, after.config.logLevel]).toEqual(['info', 'debug']);
    expect(text).toBe('log.level: DEBUG\n');
    expect(readdirSync(dir)).toEqual([]);
    expect((await plan({ key: 'BZZZ_LOG_LEVEL' })).key).toBe('logLevel');
  });

  it.each([
    ['an unknown setting', { key: 'log.lvl' }, 'BAD_CONFIG', /unknown setting log.lvl/],
    ['a bad value', { value: 'loud' }, 'BAD_CONFIG', /log.level: invalid value "loud"/],
    [
      'a setting that needs a restart',
      { key: 'dht.replication', value: '3' },
      'CONFLICT',
      /cannot be changed while the daemon is running/,
    ],
    [
      'a conflict with another setting',
      { key: 'election.timeout', value: '150ms', afterRestart: true },
      'BAD_CONFIG',
      /heartbeat_interval.*conflicts with/,
    ],
    [
      'the path of the file itself',
      { key: 'node.config', value: '/x', afterRestart: true },
      'BAD_CONFIG',
      /cannot be set in the configuration file/,
    ],
  ])('rejects %s', async (_what, change, code, message) => {
    await expect(plan(change)).rejects.toMatchObject({
      code,
      message: expect.stringMatching(message),
    });
  });

  it.each(['debug', null])(
    'rejects a change that an environment variable overrides: %s',
    async (value) => {
      await expect(plan({ value }, { BZZZ_LOG_LEVEL: 'warn' })).rejects.toMatchObject({
        code: 'CONFLICT',
        message: "log.level is set by the daemon's env BZZZ_LOG_LEVEL",
      });
    },
  );

  it('accepts a setting that needs a restart if afterRestart is set', async () => {
    const change = { key: 'dht.replication', value: '3', afterRestart: true };
    const { text, after } = await plan(change);
    expect([text, after.config.replication]).toEqual(['dht.replication: 3\n', 3]);
  });

  it('removes the setting from the file on unset', async () => {
    writeFileSync(file, 'log:\n  level: debug\ndht.replication: 3\n', { mode: 0o600 });
    const { before, after, text, ...planned } = await plan({ value: null });
    expect(planned).toMatchObject({ key: 'logLevel', file, wasInFile: true });
    expect([before.config.logLevel, after.config.logLevel]).toEqual(['debug', 'info']);
    expect(text).toBe('dht.replication: 3\n');
    const restart = { key: 'dht.replication', value: null };
    await expect(plan(restart)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect((await plan({ ...restart, afterRestart: true })).after.config.replication).toBe(5);
  });

  it('treats unsetting an absent setting as a no-op that needs no restart', async () => {
    const planned = await plan({ key: 'dht.replication', value: null });
    expect(planned).toMatchObject({ text: '', wasInFile: false });
  });

  it('rejects an unset whose default conflicts with another setting', async () => {
    const text = 'election.timeout: 10s\nelection.heartbeat_interval: 2s\n';
    writeFileSync(file, text, { mode: 0o600 });
    const change = { key: 'election.timeout', value: null, afterRestart: true };
    await expect(plan(change)).rejects.toMatchObject({
      code: 'BAD_CONFIG',
      message: expect.stringMatching(/conflicts with/),
    });
  });
});

describe('editConfigFile', () => {
  const replaceFile = (path: string, text: string) =>
    editConfigFile(path, async () => ({ text }), '');

  it('keeps UTF-16 and CRLF', async () => {
    writeFileSync(file, Buffer.from('\ufeffa: 1\r\n', 'utf16le'));
    await replaceFile(file, 'a: 1\r\nb: 2\n');
    expect(readFileSync(file, 'utf16le')).toBe('\ufeffa: 1\r\nb: 2\r\n');
  });

  it('replaces the file atomically and keeps its mode', async () => {
    writeFileSync(file, 'old', { mode: 0o644 });
    chmodSync(file, 0o640);
    await replaceFile(file, 'new');
    expect([readFileSync(file, 'utf8'), statSync(file).mode & 0o777]).toEqual(['new', 0o640]);
    expect(readdirSync(dir)).toEqual(['config.yaml']);
  });

  it('creates a new file with mode 0600', async () => {
    await replaceFile(file, 'new');
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });

  it('leaves no temporary file behind on failure', async () => {
    const taken = join(dir, 'folder');
    writeFileSync(join(dir, 'x'), '');
    await expect(replaceFile(join(taken, 'config.yaml'), 'new')).rejects.toMatchObject({
      code: 'DISK_FAILED',
    });
    expect(readdirSync(dir)).toEqual(['x']);
  });
});
