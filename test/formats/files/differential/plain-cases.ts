/**
 * Differential test cases whose keys and signatures are made by minisign, signify and ssh-keygen.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Case, concat, MESSAGE, type Outcome, type ToolDir } from './case.ts';
import { pasted } from './pasted.ts';

const lineOf = (text: string, at: number): string => text.split('\n')[at] ?? '';

/** Cases common to minisign and signify. `other` has an unrelated key. */
function common(key: string, signature: string, other: { key: string; signature: string }): Case[] {
  const good = { key, signature, expected: 'valid' } as const;
  const [bare, original] = [lineOf(key, 1), { key }];
  const otherBare = lineOf(other.key, 1);
  const onlyOther = { original: { key: other.key } };
  return [
    { ...good, name: 'good' },
    { ...good, name: 'changed file', file: `${MESSAGE} `, expected: 'invalid' },
    {
      ...good,
      name: 'other key',
      key: other.key,
      expected: 'invalid',
      output: /by a different key/,
    },
    { ...good, name: 'changed untrusted comment', signature: signature.replace(': ', ': x') },
    { ...good, name: 'truncated', signature: signature.slice(0, -9), expected: 'unreadable' },
    { ...good, name: 'bare key', key: bare, original },
    {
      ...good,
      name: 'key in a command',
      key: `$ minisign -Vm f -P '${bare}'\n`,
      expected: 'unreadable',
    },
    { ...good, name: 'first of two keys', key: key + other.key },
    { ...good, name: 'second of two keys', key: other.key + key, original },
    { ...good, name: 'two bare keys', key: `${otherBare}\n${bare}\n`, original },
    {
      ...good,
      name: 'key and signature in one file',
      key: key + signature,
      signature: key + signature,
      original: good,
    },
    {
      ...good,
      name: 'key named in a comment',
      key: other.key.replace('\n', ` replaces ${bare}\n`),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'key commented out',
      key: `# ${bare}\n${otherBare}\n`,
      ...onlyOther,
      expected: 'invalid',
    },
    {
      ...good,
      name: 'two keys in prose',
      key: `Use ${otherBare}, not ${bare}.`,
      ...onlyOther,
      expected: 'unreadable',
    },
    { ...good, name: 'first of two signatures', signature: signature + other.signature },
    {
      ...good,
      name: 'second of two signatures',
      signature: other.signature + signature,
      expected: 'unsupported',
    },
    ...pasted({ ...good, name: 'pasted' }),
  ];
}

export function minisignCases(dir: ToolDir): readonly Case[] {
  const [key = '', otherKey = ''] = ['a', 'b'].map((name) => {
    dir.runOrThrow(['minisign', '-G', '-W', '-p', `${name}.pub`, '-s', name]);
    return dir.read(`${name}.pub`);
  });
  const sign = (options = '', secret = 'a'): Buffer => {
    dir.runOrThrow(['sh', '-c', `minisign -S -s ${secret} -m file -x out ${options}`]);
    return readFileSync(join(dir.dir, 'out'));
  };
  const signature = sign().toString();
  const good = { key, signature, expected: 'valid' } as const;
  const legacy = sign('-l').toString();
  // With the neutral element as the key, R = neutral and S = 0 satisfy the equation for any message.
  const [neutral, id] = [Buffer.alloc(32).fill(1, 0, 1), Buffer.alloc(8)];
  const anything = concat(neutral, Buffer.alloc(32));
  return [
    ...common(key, signature, { key: otherKey, signature: sign('', 'b').toString() }),
    { ...good, name: 'legacy', signature: legacy },
    { ...good, name: 'UTF-8 comment', signature: sign("-t ' voilà '"), output: /voilà/ },
    {
      ...good,
      name: 'Latin-1 comment',
      signature: sign(`-t "$(printf 'Gr\\374n')"`),
      output: /Gr\uFFFDn/,
    },
    {
      ...good,
      name: 'changed comment',
      signature: signature.replace('file:', 'file:x'),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'space after the comment',
      signature: signature.replace('hashed\n', 'hashed \n'),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'changed legacy comment',
      signature: legacy.replace('file:', 'file:x'),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'no trusted comment',
      signature: `${lineOf(signature, 0)}\n${lineOf(signature, 1)}\n`,
      expected: 'unreadable',
    },
    {
      name: 'key of small order',
      key: `untrusted comment: x\n${concat('Ed', id, neutral).toString('base64')}\n`,
      signature: `untrusted comment: x\n${concat('ED', id, anything).toString('base64')}\ntrusted comment: x\n${anything.toString('base64')}\n`,
      expected: 'invalid',
    },
  ];
}

export function signifyCases(dir: ToolDir): readonly Case[] {
  const [key = '', otherKey = ''] = ['a', 'b'].map((name) => {
    dir.runOrThrow(['signify-openbsd', '-G', '-n', '-p', `${name}.pub`, '-s', `${name}.sec`]);
    return dir.read(`${name}.pub`);
  });
  const sign = (message: string | Uint8Array, secret = 'a', ...options: readonly string[]) =>
    dir.runOrThrow([
      'signify-openbsd',
      '-S',
      ...options,
      '-s',
      `${secret}.sec`,
      '-m',
      dir.write('in', message),
      '-x',
      '-',
    ]);
  const signature = sign(MESSAGE).toString();
  const embedded = { key, signature: sign(MESSAGE, 'a', '-e').toString(), file: null };
  return [
    ...common(key, signature, { key: otherKey, signature: sign(MESSAGE, 'b').toString() }),
    { name: 'empty file', key, signature: sign(''), file: '', expected: 'valid' },
    { ...embedded, name: 'embedded', expected: 'valid' },
    { ...embedded, name: 'embedded, with the file', file: MESSAGE, expected: 'valid' },
    { ...embedded, name: 'embedded, with another file', file: 'other', expected: 'invalid' },
    {
      ...embedded,
      name: 'embedded, extended',
      signature: `${embedded.signature}\n`,
      expected: 'invalid',
    },
    {
      ...embedded,
      name: 'embedded, after unsigned text',
      signature: `Hi\n${embedded.signature}`,
      expected: 'unreadable',
    },
    {
      ...embedded,
      name: 'embedded binary data',
      signature: sign(Buffer.of(0, 255, 13, 10, 13), 'a', '-e'),
      expected: 'valid',
    },
    {
      ...embedded,
      name: 'gzip',
      signature: sign(dir.runOrThrow(['gzip', '-c', 'file']), 'a', '-z'),
      expected: 'unsupported',
    },
  ];
}

const SIGNER_LINES: readonly (readonly [string, Outcome])[] = [
  ['ada', 'valid'],
  ['ben,ada', 'valid'],
  ['"ada"', 'valid'],
  ['*', 'valid'],
  ['!ada', 'invalid'],
  ['# ada', 'unreadable'],
  ['ada namespaces="file"', 'valid'],
  ['ada NAMESPACES="git,file"', 'valid'],
  ['ada namespaces="f*e"', 'valid'],
  ['ada namespaces="fil?"', 'valid'],
  ['ada namespaces="file?"', 'invalid'],
  ['ada namespaces="git"', 'invalid'],
  ['ada namespaces="File"', 'invalid'],
  ['ada namespaces="git, file"', 'invalid'],
  ['ada namespaces=""', 'invalid'],
  ['ada namespaces="*,!file"', 'invalid'],
  ['ada namespaces="!git"', 'invalid'],
  ['ada namespaces=file', 'unsupported'],
  ['ada namespaces="file",', 'unsupported'],
  ['ada namespaces="git",namespaces="file"', 'unsupported'],
  ['ada valid-after="20200101"', 'valid'],
  ['ada valid-after="20990101Z"', 'invalid'],
  ['ada valid-before="209901011200"', 'valid'],
  ['ada valid-before="20200101120000Z"', 'invalid'],
  ['ada valid-before="20991301"', 'unsupported'],
  ['ada valid-before="soon"', 'unsupported'],
  ['ada valid-after="20200101",valid-before="20990101",namespaces="file"', 'valid'],
  ['ada cert-authority', 'invalid'],
  ['ada no-such-option', 'unsupported'],
  ['cert-authority', 'unsupported'],
  ['@revoked *', 'unsupported'],
];

export function sshCases(dir: ToolDir): readonly Case[] {
  const [key = '', other = '', ecdsa = ''] = ['ed25519', 'ed25519', 'ecdsa'].map((type, i) => {
    dir.runOrThrow(['ssh-keygen', '-q', '-t', type, '-N', '', '-C', 'ada@lab', '-f', `k${i}`]);
    return dir.read(`k${i}.pub`);
  });
  const sign = (secret: string, namespace = 'file', ...options: readonly string[]): string =>
    dir
      .runOrThrow(['ssh-keygen', '-Y', 'sign', '-f', secret, '-n', namespace, ...options], MESSAGE)
      .toString();
  const [signature, byOther, forGit] = [sign('k0'), sign('k1'), sign('k0', 'git')];
  dir.runOrThrow(['ssh-keygen', '-q', '-s', 'k1', '-I', 'ada', '-n', 'ada', 'k0.pub']);
  const good = { key, signature, expected: 'valid' } as const;
  return [
    { ...good, name: 'good' },
    { ...good, name: 'SHA-256', signature: sign('k0', 'file', '-O', 'hashalg=sha256') },
    { ...good, name: 'changed file', file: 'other', expected: 'invalid' },
    { ...good, name: 'other key', key: other, expected: 'invalid' },
    { ...good, name: 'other namespace', signature: forGit, expected: 'invalid' },
    { ...good, name: 'explicit namespace', signature: forGit, namespace: 'git' },
    { ...good, name: 'upper-case namespace', namespace: 'FILE', expected: 'invalid' },
    { ...good, name: 'last of several keys', key: `# team\n${ecdsa}\n${other}${key}` },
    { ...good, name: 'none of several keys', key: ecdsa + other, expected: 'invalid' },
    {
      ...good,
      name: 'key in the comment of another',
      key: `${other.trim()} ${key}`,
      expected: 'invalid',
    },
    { ...good, name: 'ECDSA', key: key + ecdsa, signature: sign('k2') },
    {
      ...good,
      name: 'certificate',
      key: `ada cert-authority ${other}`,
      signature: sign('k0-cert.pub'),
      expected: 'unsupported',
    },
    { ...good, name: 'first of two signatures', signature: signature + byOther },
    {
      ...good,
      name: 'second of two signatures',
      signature: byOther + signature,
      expected: 'unsupported',
    },
    { ...good, name: 'no END line', signature: signature.slice(0, -28), expected: 'unreadable' },
    {
      ...good,
      name: 'allowed by a second entry for the key',
      key: `ada namespaces="git" ${key}ada ${key}`,
    },
    ...SIGNER_LINES.map(([start, expected]) => ({
      name: `signer ${start}`,
      key: `${start} ${key}`,
      signature,
      expected,
    })),
    ...pasted({ ...good, name: 'pasted' }),
  ];
}
