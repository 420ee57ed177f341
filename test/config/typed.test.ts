/** Tests the parsing of settings, as people type them and as editors save them. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SETTINGS, type SettingKey } from '../../src/config/config.ts';
import { loadConfig } from '../../src/config/load.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-typed-'));
});
afterAll(() => rm(home, { recursive: true }));

const load = async (env: Readonly<Record<string, string>>) =>
  (await loadConfig({ env: { HOME: home, ...env }, terminal: false })).config;

const EVERYWHERE = ['/ip4/0.0.0.0/tcp/4751', '/ip6/::/tcp/4751'];

it.each<readonly [SettingKey, string, unknown]>([
  ['cacheTtl', '1m30s', 90_000],
  ['cacheTtl', '1h 30m', 5_400_000],
  ['cacheTtl', '5S', 5_000],
  ['cacheTtl', '2 minutes', 120_000],
  ['cacheTtl', '"90s"', 90_000],
  ['logLevel', 'warning', 'warn'],
  ['mdnsEnabled', '"false"', false],
  ['mdnsEnabled', 'OFF', false],
  ['listen', '127.0.0.1:4751', ['/ip4/127.0.0.1/tcp/4751']],
  ['listen', '[::1]:4751, localhost:0', ['/ip6/::1/tcp/4751', '/ip4/127.0.0.1/tcp/0']],
  ['listen', ':4751', EVERYWHERE],
  ['listen', '*:4751', EVERYWHERE],
  ['announceAddrs', 'cellar.lan:4751', ['/dns/cellar.lan/tcp/4751']],
  ['announceAddrs', '192.168.1.7:4751', ['/ip4/192.168.1.7/tcp/4751']],
  ['bootstrapNodes', "'cellar:4750'", ['cellar:4750']],
])('parses %s = %s', async (key, typed, value) => {
  expect((await load({ [SETTINGS[key].env]: typed }))[key]).toEqual(value);
});

it.each<readonly [SettingKey, string]>([
  // Ambiguous units, a missing unit, units out of order, and an address that is not local.
  ['keyRefresh', '1M'],
  ['cacheTtl', '1m30'],
  ['cacheTtl', '30s 1m'],
  ['cacheTtl', '1m 1m'],
  ['cacheTtl', '1,500'],
  ['mdnsEnabled', '\u201cno\u201d'],
  ['listen', 'cellar.lan:4750'],
  ['listen', '0.0.0.0:99999'],
  ['announceAddrs', ':4750'],
])('rejects %s = %s as ambiguous or invalid', async (key, typed) => {
  await expect(load({ [SETTINGS[key].env]: typed })).rejects.toThrow(/expected/);
});

it.each(['~/x', '$HOME/x', '"~/x"'])('expands the home directory in %s', async (path) => {
  const config = await load({ BZZZ_DATA_DIR: path, BZZZ_KEY_PASSPHRASE_FILE: path });
  expect([config.dataDir, config.keyPassphraseFile]).toEqual([`${home}/x`, `${home}/x`]);
});

describe('a configuration file is read', () => {
  const TEXT = '# Grüße\nlog:\n  level: warn\nkeys:\n  passphrase_file: ~/pass\n';
  const read = async (content: string | Uint8Array) => {
    const path = join(home, 'c.yaml');
    await writeFile(path, content, { mode: 0o600 });
    return load({ BZZZ_CONFIG: path });
  };

  it.each<readonly [string, string | Uint8Array]>([
    ['in UTF-8', TEXT],
    ['with a byte order mark', `\ufeff${TEXT}`],
    ['in UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['in big-endian UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
    ['with CR LF', TEXT.replaceAll('\n', '\r\n')],
    ['with empty sections', `${TEXT}audit:\n#  capacity: 1GiB\nbzzz:\n`],
  ])('%s', async (_how, content) => {
    const { logLevel, keyPassphraseFile } = await read(content);
    expect([logLevel, keyPassphraseFile]).toEqual(['warn', `${home}/pass`]);
  });

  it.each<readonly [string, string | Uint8Array, string]>([
    ['Latin-1', Buffer.from(TEXT, 'latin1'), 'is not UTF-8 text'],
    ['UTF-16 without a byte order mark', Buffer.from('log:\n', 'utf16le'), 'is not UTF-8 text'],
    ['CR alone', TEXT.replaceAll('\n', '\r'), 'line 1, column 8: a line ends with CR alone'],
    ['tabs', TEXT.replaceAll('  ', '\t'), 'line 3, column 1: Tabs are not allowed'],
    [
      'a no-break space',
      TEXT.replaceAll(': ', ':\u00a0'),
      'line 3, column 9: replace the no-break',
    ],
    ['a Markdown code fence', `\`\`\`yaml\n${TEXT}\`\`\`\n`, 'line 1, column 1: '],
    ['a tag', 'notify.url: !hunter2', 'a value that starts with !'],
    ['an alias', 'notify.url: *hunter2', 'a YAML alias'],
    ['a block header', 'notify.url: |hunter2', 'unexpected text'],
    ['an escape', 'notify.url: "\\Uhunter2x"', 'invalid escape'],
    ['a stray value', 'notify.url: "a" hunter2', 'unexpected text'],
    ['a value in a key', '{notify.url:hunter2}', 'notify.url:...: unknown setting'],
  ])(
    'unless it has %s, which the error names without quoting a value',
    async (_, content, cause) => {
      const text = inspect(await read(content).catch((thrown: unknown) => thrown));
      expect(text).toContain('c.yaml');
      expect(text).toContain(cause);
      expect(text).not.toContain('hunter2');
    },
  );
});
