import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { oidcCredential } from '../../../src/access/claims.ts';
import { formatHistory, parseHistory } from '../../../src/access/history-file.ts';
import { fingerprintOfKey } from '../../../src/access/ssh-signature.ts';
import { errorText } from '../../../src/base/errors.ts';
import { SshWriter } from '../../../src/base/ssh-wire.ts';
import { formatYaml, parseListYaml } from '../../../src/cli/commands/users/list-yaml.ts';
import { isPastedKey, sshFingerprints } from '../../../src/cli/terminal/ssh-key-file.ts';
import { admin, CLUSTER, firstList, keyOf, user } from '../../access/support.ts';
import { lacks } from '../../support/programs.ts';
import { exported, FIRST, minus, RELEASE } from './lab.ts';

const keyLine = (name: string, type = 'ssh-ed25519'): string =>
  `${type} ${new SshWriter().string(type).string(keyOf(name).publicKey).bytes().toBase64()} ${name}@laptop`;
const ADA = fingerprintOfKey(keyOf('ada'));

describe('SSH public keys', () => {
  it.skipIf(lacks('ssh-keygen')).each(['ed25519', 'ecdsa', 'rsa -b 2048'])(
    'agrees with ssh-keygen about a key of type %s',
    (type) => {
      const cwd = mkdtempSync(join(tmpdir(), 'bzzz-ssh-'));
      onTestFinished(() => rmSync(cwd, { recursive: true }));
      const keygen = (...args: string[]) =>
        execFileSync('ssh-keygen', args, { cwd, encoding: 'utf8' });
      const read = (name: string) => readFileSync(join(cwd, name), 'utf8');
      keygen('-q', '-t', ...type.split(' '), '-N', '', '-f', 'id');
      keygen('-q', '-s', 'id', '-I', 'ada', 'id.pub');
      const listed = keygen('-l', '-f', 'id.pub');
      const rfc = keygen('-e', '-f', 'id.pub');
      for (const text of [read('id.pub'), listed, rfc, rfc.replace('converted', '\\\nconverted')])
        expect(sshFingerprints(text, 'f')).toEqual([listed.split(' ')[1]]);
      expect(() => sshFingerprints(read('id'), 'f')).toThrow('f contains a private key');
      expect(() => sshFingerprints(read('id-cert.pub'), 'f')).toThrow('is an SSH certificate');
    },
  );

  it('reads several keys, with comments and options', () => {
    const text = `# ${keyLine('old')}\r\n\r\n${keyLine('ada')}\r\nno-pty ${keyLine('bob')}\r\n${ADA}`;
    expect(sshFingerprints(text, 'f')).toEqual([ADA, fingerprintOfKey(keyOf('bob'))]);
    expect([keyLine('ada'), ADA, 'ssh-key.pub'].map(isPastedKey)).toEqual([true, true, false]);
  });

  it.each([
    ['is a DSA key', keyLine('ada', 'ssh-dss')],
    ['unsupported type ssh-ed448', `ssh-ed448 ${btoa('\0\0\0\x09ssh-ed448\0\0\0\x01k')}`],
    ['damaged or not supported', keyLine('ada').slice(0, 60)],
    ["is not a user's key", `cert-authority ${keyLine('ada')}`],
    ['line 2 of f is not an SSH public key', `${ADA}\nhello`],
    ['not a valid fingerprint', ADA.slice(0, -1)],
    ['contains no SSH public key', '\n'],
    ['has more than one key', `${keyLine('ada')}${keyLine('bob')}`],
  ])('reports "%s"', (message, text) => {
    expect(() => sshFingerprints(text, 'f')).toThrow(message);
  });
});

describe('the YAML file', () => {
  const start = `users:\n  - name: ada\n    admin: yes\n    credentials: ${keyLine('ada')}\n`;

  it.each(['null', '007', 'a: #b, c', 'é\u202e', 'x\u00a0', ' x'])(
    'preserves every field, with the text %j',
    async (text) => {
      const credentials = [
        oidcCredential('https://id.example', text, [
          ['sub', text],
          ['__proto__', '1e3'],
        ]),
      ];
      const odd = user('123', {
        credentials,
        may: [`read:${text}`],
        allow: [['release', 'x509:dns=*.lab,max=1d']],
        expires: 1_234,
      });
      const signed = firstList([admin('ada'), odd], { keys: [['release', RELEASE.keyId]] });
      const { draft } = await exported(signed);
      expect(firstList(draft.users, draft).list).toEqual(signed.list);
      expect(formatYaml(signed.list)).not.toContain('\u202e');
    },
  );

  it('reads short forms, and keeps long numbers exact', async () => {
    const ci =
      '  - name: ci\n    may: read, audit\n    credentials: {issuer: https://a.example, claims: {sub: 012345678901234567890}}\n';
    expect((await parseListYaml(start + ci, 'f')).draft.users).toMatchObject([
      admin('ada'),
      { may: ['read', 'audit'], credentials: [{ claims: [['sub', '012345678901234567890']] }] },
    ]);
  });

  it.each([
    ['    mai: [read]', 'line 5, column 5: unknown field "mai"'],
    ['    may: [read, owner]', 'line 5, column 17: invalid permission'],
    ['    may: [sign: release]', 'line 5, column 11: expected a single value'],
    ['    may: [read', 'line 5, column 15'],
    ['    expires:', 'line 5, column 13: expected a single value'],
    ['  - {name: Bob, credentials: x}', 'line 5, column 12: invalid value'],
    ['    admin: no', 'line 5, column 5'],
    ['    expires: 2027-02-30', 'line 5, column 14: invalid time'],
    ['    expires: 2027-02-01T08:00', 'invalid time'],
    ['    allow: x509:dns=a', 'line 5, column 12: invalid rule'],
    ['  - name: bob', 'line 5, column 5: the field "credentials" is missing'],
    ['serial: &a 1\nquorum: *a', 'line 6, column 9: YAML aliases'],
  ])('locates the mistake in %j', async (line, message) => {
    expect(await parseListYaml(start + line, 'f').catch(errorText)).toContain(message);
  });

  it.each([70_000, 2_000_000])('refuses a list of %i bytes without asking a host', async (size) => {
    const text = `${start}    may: read:${'a'.repeat(size)}`;
    await expect(parseListYaml(text, 'f')).rejects.toMatchObject({ code: 'TOO_LARGE' });
  });
});

describe('the history file', () => {
  it('survives CRLF, and is refused if it is truncated or damaged', () => {
    const lists = [FIRST, minus(FIRST, 'bob')];
    const lines = formatHistory(lists).split('\n');
    const parse = (some: string[]) => parseHistory(some.join('\r\n'), CLUSTER, 'f');
    expect(parse(lines).map(({ hash }) => hash)).toEqual(lists.map(({ hash }) => hash));
    expect(() => parse(lines.slice(0, 3))).toThrow('f is incomplete');
    expect(() => parse(lines.with(2, 'AAAA'))).toThrow('line 3 of f');
  });
});
