/** Every kind of value that people paste, in every form in which mail and chat deliver it. */

import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadPeers } from '../../bootstrap/loader.ts';
import { formatChange, isChange, parseChange } from '../../src/access/history-file.ts';
import { formatLink, parseLink } from '../../src/access/link.ts';
import { pastedValue, unwrapLines } from '../../src/base/pasted.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { joinPastedWords } from '../../src/cli/terminal/pasted-values.ts';
import { isPastedKey, sshFingerprints } from '../../src/cli/terminal/ssh-key-file.ts';
import { formatLoginFile } from '../../src/client/node/login-file.ts';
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
import { invitationTo } from './invitation.ts';

const wrap = (text: string, width: number, end: string): string =>
  text.replaceAll(new RegExp(`.{${width}}(?=.)`, 'g'), `$&${end}`);

const FORMS = Object.entries<(text: string) => string>({
  'CRLF line breaks': (text) => `${wrap(text, 72, '\r\n')}\r\n`,
  'bare CRs': (text) => wrap(text, 64, '\r'),
  indentation: (text) => `\t${wrap(text, 40, '\n    ')}`,
  'a byte order mark': (text) => `\ufeff${text}`,
  'no-break spaces': (text) => `\u00a0${text.replaceAll(' ', '\u00a0')}\u00a0`,
  backticks: (text) => `\`${text}\``,
  'a code block': (text) => `\`\`\`text\n${text}\n\`\`\``,
  'bold type': (text) => `**${text}**`,
  quotes: (text) => `"${text}",`,
  'curly quotes': (text) => `“${text}”`,
  'angle brackets': (text) => `<${text}>`,
  parentheses: (text) => `(${text})`,
  'a final period': (text) => `${text}.`,
  'reply markers': (text) => wrap(text, 72, '\n').replaceAll(/^/gm, '> > '),
  'zero-width spaces': (text) => wrap(text, 7, '\u200b'),
  'soft hyphens': (text) => wrap(text, 40, '\u00ad'),
  'no-break hyphens': (text) => text.replaceAll('-', '\u2011'),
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
const readSshKey = (text: string) => isPastedKey(text) && sshFingerprints(text, 'key');
const readRecoveryKey = (text: string) => RecoveryKey.parse(text).recipient;

describe.each<[string, string, (text: string) => unknown]>([
  ['an invitation', invitation, parseInvitation],
  ['a link', link, parseLink],
  ['a join token', joinToken, (text) => openEnrollmentToken(text, CLUSTER)],
  ['two API tokens', `${token}\n${token}`, readTokens],
  ['a login file', formatLoginFile(random.bytes(32), cluster).trim(), readTokens],
  ['an SSH key', `${sshKey} ada@laptop`, readSshKey],
  ['a fingerprint', `SHA256:${'a/+'.repeat(14)}A`, readSshKey],
  ['a recovery key', attic.identity(), readRecoveryKey],
  ['a recovery key file', attic.toFile('attic').trim(), readRecoveryKey],
  [
    'a recovery list',
    `${formatRecoveryLine('attic', attic)}\n${formatRecoveryLine('cellar', cellar)}`,
    parseRecoveryList,
  ],
  ['an age recipient', attic.recipient, pastedValue],
  ['a peer ID', ada.peerId, pastedValue],
  [
    'an access change',
    formatChange(signedBy(firstList([admin('ada')]), 'ada')).trim(),
    (text) => isChange(text) && parseChange(text, CLUSTER, 'file'),
  ],
])('%s', (_kind, text, read) => {
  it.each(FORMS)('can be read with %s', async (_name, form) => {
    const expected = await read(text);
    expect(expected).toBeTruthy();
    expect(await read(form(text))).toEqual(expected);
  });
});

it.each(FORMS)('joins the arguments into which a shell splits a value with %s', (_name, form) => {
  for (const words of [
    ['join', invitation, '--recovery', 'hosts.txt'],
    ['login', link, `bzzz-link1.${'-A'.repeat(60)}`, '-q'],
    ['session', 'join', joinToken],
  ]) {
    const split = words.flatMap((word) =>
      word.startsWith('bzzz') ? (form(word).match(/[^ \t\n]+/g) ?? []) : word,
    );
    expect(joinPastedWords(split).map(pastedValue)).toEqual(words);
  }
});

it('does not take a damaged line for the rest of the one before it', async () => {
  expect(() => readSshKey(`${sshKey} ada\n${sshKey.slice(2, 60)}`)).toThrow('line 2');
  expect(() => parseRecoveryList(`${formatRecoveryLine('attic', attic)}\nshed`)).toThrow('line 2');
  await expect(readTokens(`${token}\n${token.slice(1)}`)).rejects.toThrow('complete API token');
});

it('reads a bootstrap list with commas, quotes and bare CRs', async () => {
  const dir = mkdtempDisposableSync(join(tmpdir(), 'bzzz-peers-'));
  onTestFinished(() => dir.remove());
  const file = join(dir.path, 'peers');
  writeFileSync(file, '# x, y\r"a:1", “b:2”,\r[fd00::7]:3 # z\r');
  const { peers } = await loadPeers({ nodes: [], file }, { log: quietLogger });
  expect(peers.map(({ addr }) => addr)).toEqual([
    '/dns/a/tcp/1',
    '/dns/b/tcp/2',
    '/ip6/fd00::7/tcp/3',
  ]);
});

it.each(['-qq', '-i/tmp/key', '—json', '--name=a'])(
  'keeps the option %s after a value',
  (option) => {
    for (const value of [invitation, link, joinToken])
      expect(joinPastedWords([value, option])).toEqual([value, option]);
  },
);

it.each([' # see wiki:80', '\ncellar:4750'])("does not add %j to a token's address", (rest) =>
  expect(readTokens(token + rest)).rejects.toThrow('complete API token'),
);

it.each(['host\u202e21\u202c', 'host\u200f2\u200f1'])(
  'refuses a reordered host name (%#)',
  (name) => {
    expect(() => parseRecoveryList(formatRecoveryLine(name, attic))).toThrow('invalid host name');
  },
);

it('bounds the search for the ends of damaged values', () => {
  const lines = Array.from({ length: 50_000 }, (_, i) => (i % 256 === 0 ? 'start' : 'x'));
  let reads = 0;
  unwrapLines(lines, /^start/, () => void reads++);
  expect(reads).toBeLessThan(5_000);
});
