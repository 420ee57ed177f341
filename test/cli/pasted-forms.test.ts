/** Every kind of value that people paste: white space is ignored, and other changes are refused. */

import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadPeers } from '../../bootstrap/loader.ts';
import { formatChange, isChange, parseChange } from '../../src/access/history-file.ts';
import { formatLink, parseLink } from '../../src/access/link.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { isPastedKey, sshFingerprints } from '../../src/cli/terminal/ssh-key-file.ts';
import { formatLoginFile, loginFromTokens } from '../../src/client/node/login-file.ts';
import { tokensFromEnv } from '../../src/client/node/token-file.ts';
import { RecoveryKey } from '../../src/mpc/protection/recovery-key.ts';
import { formatRecoveryLine, parseRecoveryList } from '../../src/mpc/protection/recovery-list.ts';
import {
  openEnrollmentToken,
  signEnrollmentToken,
} from '../../src/mpc/protocols/dkg/enrollment-token.ts';
import { parseInvitation } from '../../src/roster/invitation.ts';
import { admin, CLUSTER, firstList, signedBy } from '../access/support.ts';
import { ada } from '../roster/support.ts';
import { quietLogger, testRandom } from '../support/world.ts';
import { inProcess } from './harness.ts';
import { invitationTo } from './invitation.ts';

const wrap = (text: string, width: number, end: string): string =>
  text.replaceAll(new RegExp(`.{${width}}(?=.)`, 'g'), `$&${end}`);

type Form = (text: string) => string;

const SPACED = Object.entries<Form>({
  CRLF: (text) => `${text.replaceAll('\n', '\r\n')}\r\n`,
  'blank lines': (text) => `\n \n${text}\n\n`,
  indentation: (text) => text.replaceAll(/^|$/gm, '\t '),
  'a byte order mark': (text) => `\ufeff${text}`,
  'no-break spaces': (text) => `\u00a0${text}\u00a0`,
});

const MARKED = Object.entries<Form>({
  'reply markers': (text) => wrap(text, 40, '\n').replaceAll(/^/gm, '> '),
  'zero-width spaces': (text) => wrap(text, 7, '\u200b'),
});

const random = testRandom('pasted');
const pin = `${'A'.repeat(43)}=`;
const endpoints = ['192.0.2.1:4750', '[fd00::7]:4750', 'attic.lab:4750'];
const hosts = [{ peerId: ada.peerId, name: 'attic', pin, endpoints }];
const cluster = { clusterId: CLUSTER, clusterName: 'lab', hosts, providers: [] };
const link = formatLink(cluster);
const invitation = await invitationTo('lab');
const key = { name: 'ca', suite: 'ed25519', threshold: 2, parties: 3 };
const joinToken = signEnrollmentToken(
  CLUSTER,
  { ...key, jti: new Uint8Array(random.bytes(16)), ttlMs: 1, addresses: [] },
  ada,
);
const token = formatToken({ id: 'ab'.repeat(8), secret: '-'.repeat(43), pin, endpoints });
const [attic, cellar] = [RecoveryKey.generate(random), RecoveryKey.generate(random)];
const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGiCeVj9IpdnTEtRpZYfpnFQaZXqaMRAegXW3vIdzdw/';

const readTokens = (BZZZ_TOKEN: string) => tokensFromEnv({ BZZZ_TOKEN }, undefined);
async function readLogin(text: string): Promise<readonly string[]> {
  const tokens = await readTokens(text);
  loginFromTokens(tokens, {}, {});
  return tokens;
}
const readSshKey = (text: string) => [isPastedKey(text), sshFingerprints(text, 'key')];
const readRecoveryKey = (text: string) => RecoveryKey.parse(text).recipient;

describe.each<[string, string, (text: string) => unknown]>([
  ['an invitation', invitation, parseInvitation],
  ['a link', link, parseLink],
  ['a join token', joinToken, (text) => openEnrollmentToken(text, CLUSTER)],
  ['two API tokens', `${token}\n${token}`, readTokens],
  ['a login file', formatLoginFile(random.bytes(32), cluster).trim(), readLogin],
  ['an SSH key', `${sshKey} ada@laptop`, readSshKey],
  ['a fingerprint', `SHA256:${'a/+'.repeat(14)}A`, readSshKey],
  ['a recovery key', attic.identity(), readRecoveryKey],
  ['a recovery key file', attic.toFile('attic').trim(), readRecoveryKey],
  [
    'a recovery list',
    `${formatRecoveryLine('attic', attic)}\n${formatRecoveryLine('cellar', cellar)}`,
    parseRecoveryList,
  ],
  [
    'an access change',
    formatChange(signedBy(firstList([admin('ada')]), 'ada')).trim(),
    (text) => [isChange(text), parseChange(text, CLUSTER, 'file')],
  ],
])('%s', (_kind, text, read) => {
  it.each(SPACED)('can be read with %s', async (_name, form) => {
    expect(await read(form(text))).toEqual(await read(text));
  });

  it.each(MARKED)('is refused with %s, and not quoted', async (_name, form) => {
    const error = await Promise.try(read, form(text)).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(BzzzError);
    expect(JSON.stringify((error as BzzzError).toShape())).not.toContain(text.slice(-30, -10));
  });
});

it('joins a wrapped value that a checksum or a signature verifies', () => {
  const wrapped = (text: string): string => wrap(text, 40, '\r\n  ');
  expect(parseInvitation(wrapped(invitation))).toEqual(parseInvitation(invitation));
  expect(parseLink(wrapped(link))).toEqual(parseLink(link));
  expect(openEnrollmentToken(wrapped(joinToken), CLUSTER)).toEqual(
    openEnrollmentToken(joinToken, CLUSTER),
  );
});

it.each([['join'], ['session', 'join']])(
  '%s does not quote a value that a shell has split',
  async (...command) => {
    const dir = mkdtempDisposableSync(join(tmpdir(), 'bzzz-split-'));
    onTestFinished(() => dir.remove());
    const value = command.length === 1 ? invitation : joinToken;
    const words = wrap(value, 60, ' ').split(' ');
    const { code, stderr } = await inProcess([...command, ...words], { home: dir.path });
    expect([code, stderr]).toEqual([2, expect.stringContaining('in quotes')]);
    for (const word of words.slice(0, 2)) expect(stderr).not.toContain(word);
  },
);

it('does not take a damaged line for the rest of the one before it', async () => {
  expect(() => readSshKey(`${sshKey} ada\n${sshKey.slice(2, 60)}`)).toThrow('line 2');
  expect(() => parseRecoveryList(`${formatRecoveryLine('attic', attic)}\nshed`)).toThrow('line 2');
  await expect(readTokens(`${token}\n${token.slice(1)}`)).rejects.toThrow('complete API token');
});

it('reads a bootstrap list with commas, quotes and bare CRs', async () => {
  const dir = mkdtempDisposableSync(join(tmpdir(), 'bzzz-peers-'));
  onTestFinished(() => dir.remove());
  const file = join(dir.path, 'peers');
  writeFileSync(file, '# x, y\r"a:1", b:2,\r[fd00::7]:3 # z\r');
  const { peers } = await loadPeers({ nodes: [], file }, { log: quietLogger });
  expect(peers.map(({ addr }) => addr)).toEqual([
    '/dns/a/tcp/1',
    '/dns/b/tcp/2',
    '/ip6/fd00::7/tcp/3',
  ]);
});

it.each([' # see wiki:80', '\ncellar:4750'])("does not add %j to a token's address", (rest) =>
  expect(readTokens(token + rest)).rejects.toThrow('complete API token'),
);

it.each(['host\u202e21\u202c', 'host\u200f2\u200f1', '\x1b[1mhost'])(
  'refuses a host name that differs from the one on the screen (%#)',
  (name) => {
    expect(() => parseRecoveryList(formatRecoveryLine(name, attic))).toThrow('invisible character');
  },
);
