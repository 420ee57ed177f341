/** The age plugin protocol, with inputs that age itself rarely or never sends. */

import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { BzzzError, type ErrorCode } from '../../../src/base/errors.ts';
import { tokenFailover } from '../../../src/cli/terminal/failover.ts';
import { ageIdentity } from '../../../src/formats/age-key.ts';
import { PluginChannel, unpaddedBase64 } from '../../../src/frontends/age-plugin/channel.ts';
import {
  runPlugin,
  STATE_MACHINES,
  type Unwrap,
} from '../../../src/frontends/age-plugin/plugin.ts';
import { projectRoot } from '../../support/cluster.ts';

const FIELD = unpaddedBase64(new Uint8Array(32).fill(7));
const [FIRST, SECOND] = [1, 2].map((byte) => ageIdentity(new Uint8Array(32).fill(byte)));
const identity = (text = FIRST): string => `-> add-identity ${text}\n\n`;
const stanza = (file: number, rest = `X25519 ${FIELD}`): string =>
  `-> recipient-stanza ${file} ${rest}\n${FIELD}\n`;
const DONE = '-> done\n\n';

/** Plays age, which acknowledges every command. `output` resolves to what the plugin sent. */
function start(machine: string, commands: string, ...unwraps: readonly Unwrap[]) {
  const hosts = unwraps.map((_, i) => ({ id: `${i}`, name: '', targets: [], bearers: new Map() }));
  const request = { method: 'POST', path: '/v1/decrypt/age', call: {}, limitMs: 0 } as const;
  return startWith(machine, commands, (text, stanzas, report) =>
    tokenFailover(hosts, report).run({ ...request, signal: undefined }, ({ host }) =>
      unwraps[Number(host.id)]!(text, stanzas, report),
    ),
  );
}

function startWith(machine: string, commands: string, unwrap: Unwrap) {
  const input = new PassThrough();
  let sent = '';
  const channel = new PluginChannel(input, (text) => {
    sent += text;
    if (!input.writableEnded) input.write('-> ok\n\n');
  });
  input.write(commands);
  const deps = { unwrap, describe: ({ message }: BzzzError) => message };
  const ran = runPlugin(STATE_MACHINES.get(`--age-plugin=${machine}`)!, channel, deps);
  return { input, channel, output: ran.then(() => sent) };
}

it('tries each identity on the X25519 stanzas of each file, and ignores everything else', async () => {
  const unwrap = vi.fn(async (text: string) => (text === SECOND ? Buffer.from('key') : undefined));
  const grease = `-> grease-1 a b\n${'A'.repeat(64)}\n\n`;
  const files = stanza(0, 'scrypt salt 18') + stanza(1, 'ssh-rsa tag') + stanza(1) + stanza(1);
  const commands = identity() + grease + identity(SECOND) + identity() + files + DONE;
  expect(await start('identity-v1', commands, unwrap).output).toBe(`-> file-key 1\na2V5\n${DONE}`);
  const stanzas = Array(2).fill({ share: FIELD, body: FIELD });
  expect(unwrap.mock.calls.map((args) => args.slice(0, 2))).toEqual([
    [FIRST, stanzas],
    [SECOND, stanzas],
  ]);
});

it.each([
  ['identity-v1', identity() + identity('AGE-PLUGIN-BZZZ-1Q') + stanza(0), 'identity 1'],
  ['identity-v1', identity() + stanza(0) + stanza(0, `X25519 ${FIELD} extra`), 'stanza 0 1'],
  ['recipient-v1', '-> add-recipient age1bzzz1q\n\n', 'recipient 0'],
  [
    'recipient-v1',
    `${identity(ageIdentity(new Uint8Array(32)))}-> wrap-file-key\nAA\n`,
    'internal',
  ],
])('%s reports invalid input (%#)', async (machine, commands, subject) => {
  const unwrap = vi.fn();
  expect(await start(machine, commands + DONE, unwrap).output).toMatch(`-> error ${subject}\n`);
  expect(unwrap).not.toHaveBeenCalled();
});

const FILE_KEY = `-> file-key 0\na2V5\n${DONE}`;
const failing = (code: ErrorCode, details = {}) =>
  vi.fn(() => Promise.reject(new BzzzError(code, 'no', { details })));
const SKIPPED = `-> msg\n${unpaddedBase64('cannot use this identity: no')}\n`;

it.each([
  ['REFUSED_BY_POLICY', { rule: 'retired' }, false],
  ['REFUSED_BY_POLICY', { rule: 'approval', waitingFor: [] }, false],
  ['INSUFFICIENT_PARTIES', { waitingFor: ['attic'] }, false],
  ['INSUFFICIENT_PARTIES', { waitingFor: [] }, true],
  ['TIMEOUT', {}, false],
  ['BAD_REQUEST', {}, false],
  ['REFUSED_BY_POLICY', { rule: 'stopped' }, true],
  ['REFUSED_BY_POLICY', { rule: 'no-program' }, true],
  ['REFUSED_BY_POLICY', { rule: 'requester' }, true],
  ['NOT_FOUND', {}, true],
  ['UNAUTHORISED', {}, true],
  ['DAEMON_UNREACHABLE', { sent: false }, true],
  ['DAEMON_UNREACHABLE', {}, false],
] as const)('goes on after %s %j (to the next host: %s)', async (code, details, failsOver) => {
  const [fail, succeed] = [failing(code, details), async () => Buffer.from('key')];
  const one = identity() + stanza(0) + DONE;
  const twoHosts = await start('identity-v1', one, fail, succeed).output;
  expect(twoHosts).toBe(SKIPPED + (failsOver ? FILE_KEY : DONE));
  const secondFits: Unwrap = (text) => (text === FIRST ? succeed() : fail());
  const twoIdentities = await start('identity-v1', identity(SECOND) + one, secondFits).output;
  expect(twoIdentities).toBe(SKIPPED + FILE_KEY);
});

it('needs a valid configuration only for X25519 stanzas, and lets age go on without it', async () => {
  const run = (rest?: string) =>
    startWith('identity-v1', identity() + stanza(0, rest) + DONE, failing('BAD_CONFIG')).output;
  expect([await run(), await run('ssh-ed25519 tag share')]).toEqual([SKIPPED + DONE, DONE]);
});

it('ends a body of exactly 64 columns with an empty line', async () => {
  const body = Buffer.alloc(48);
  expect(await start('identity-v1', identity() + stanza(0) + DONE, async () => body).output).toBe(
    `-> file-key 0\n${unpaddedBase64(body)}\n\n${DONE}`,
  );
});

it.each([
  ['hello\n', 'expected a command'],
  ['-> done\n====\n', 'expected a line of base64'],
  ['-> done\n', 'ended unexpectedly'],
  ['x'.repeat(5 * 1_048_576), 'exceeds'],
])('refuses a malformed stream (%#)', async (text, problem) => {
  const { input, output } = start('identity-v1', text);
  input.end();
  await expect(output).rejects.toThrow(problem);
});

it('notices that age has exited while a request is pending', async () => {
  const unwrap = vi.fn(() => new Promise<undefined>(() => undefined));
  const { input, channel, output } = start('identity-v1', identity() + stanza(0) + DONE, unwrap);
  await vi.waitFor(() => expect(unwrap).toHaveBeenCalled());
  expect(channel.closed.aborted).toBe(false);
  input.end();
  await expect(output).rejects.toThrow('ended unexpectedly');
  expect(channel.closed.aborted).toBe(true);
});

it('imports no package but the Bech32 codec, and nothing of the daemon', () => {
  const folder = join(projectRoot, 'src/frontends/age-plugin');
  const files = new Set(['plugin.ts', 'wrap.ts'].map((name) => join(folder, name)));
  const packages = new Set<string>();
  for (const file of files) {
    const imports = readFileSync(file, 'utf8').matchAll(/^import (?!type )[^;]*?'([^']+)';/gm);
    for (const [, name = ''] of imports) {
      if (name.startsWith('.')) files.add(join(dirname(file), name));
      else if (!name.startsWith('node:')) packages.add(name);
    }
  }
  expect([...packages]).toEqual(['@scure/base']);
  const names = [...files].map((file) => relative(projectRoot, file));
  expect(names.filter((name) => !/^src\/(?:base|frontends\/age-plugin)\//.test(name))).toEqual([
    'src/formats/age-key.ts',
    'src/threshold/decrypt/aead.ts',
  ]);
});
