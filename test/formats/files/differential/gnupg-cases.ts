/**
 * Differential test cases whose keys and signatures are made by GnuPG, with a faked system time.
 */
import { type Case, concat, MESSAGE, type ToolDir } from './case.ts';
import { pasted } from './pasted.ts';

export function gnupgCases(dir: ToolDir): readonly Case[] {
  try {
    return cases(dir);
  } finally {
    dir.run(['gpgconf', '--kill', 'gpg-agent']);
  }
}

function cases(dir: ToolDir): readonly Case[] {
  /** Runs gpg on the first day of a month in 2024. */
  const gpg = (month: number, args: string, input?: string): Buffer => {
    const time = `--faked-system-time=${Date.UTC(2024, month - 1) / 1_000}!`;
    const batch = ['--batch', '--yes', '--no-tty', '--passphrase=', '--pinentry-mode=loopback'];
    return dir.runOrThrow(
      ['gpg', ...batch, '--trust-model=always', time, ...args.split(' ')],
      input,
    );
  };
  const create = (name: string, how = 'ed25519 sign never'): string => {
    const output = gpg(1, `--status-fd 1 --quick-generate-key ${name}@lab ${how}`).toString();
    return /KEY_CREATED . (\w+)/.exec(output)?.[1] ?? '';
  };
  const exported = (id: string): string => gpg(12, `--armor --export ${id}`).toString();
  const sign = (month: number, id: string, how = '--armor', message = MESSAGE): Buffer =>
    gpg(month, `--local-user ${id} ${how} --detach-sign`, message);
  const edit = (month: number, id: string, answers: readonly string[]): Buffer =>
    gpg(month, `--command-fd 0 --edit-key ${id}`, `${answers.join('\n')}\nsave\n`);
  const binary = (text: string): Buffer => dir.runOrThrow(['gpg', '--dearmor'], text);

  const [ada, ben, nist] = [create('ada'), create('ben'), create('nist', 'nistp256 sign never')];
  const [key, benKey, nistKey] = [exported(ada), exported(ben), exported(nist)];
  const signature = sign(2, ada).toString();
  const [byBen, byNist] = [sign(2, ben).toString(), sign(2, nist).toString()];
  const good = { key, signature, expected: 'valid' } as const;
  const clear = gpg(2, `--local-user ${ada} --clearsign`, `${MESSAGE}- dash \nGrüße\n`).toString();
  const inline = { ...good, signature: clear, file: null };
  const text = (message: string) => ({
    ...good,
    signature: sign(2, ada, '--textmode', message),
    file: message,
  });
  const found: Case[] = [
    { ...good, name: 'good' },
    { ...good, name: 'binary', key: binary(key), signature: binary(signature) },
    { ...good, name: 'changed file', file: 'other', expected: 'invalid' },
    { ...good, name: 'other key', key: benKey, expected: 'invalid', output: /by a different key/ },
    { ...good, name: 'last of three blocks', key: nistKey + benKey + key },
    {
      ...good,
      name: 'blocks with text between',
      key: `pub ben\n${benKey}\npub ada\n${key}`,
      original: { key },
    },
    {
      ...good,
      name: 'blocks without a newline between',
      key: benKey.trim() + key,
      original: { key },
    },
    { ...good, name: 'binary keyring', key: binary(nistKey + benKey + key) },
    { ...good, name: 'next to an SSH key', key: `ssh-rsa AAAAB3 ada\n${key}`, original: { key } },
    {
      ...good,
      name: 'wrong checksum',
      signature: signature.replace(/^=.{4}/m, '=AAAA'),
      expected: 'unreadable',
    },
    {
      ...good,
      name: 'no checksum',
      signature: signature.replace(/^=.{4}\n/m, ''),
      original: { signature },
    },
    { ...good, name: 'two signatures, both keys', key: key + benKey, signature: byBen + signature },
    { ...good, name: 'first of two signatures', signature: signature + byBen },
    {
      ...good,
      name: 'second of two signatures',
      signature: byBen + signature,
      original: { signature: binary(byBen + signature) },
    },
    {
      ...good,
      name: 'two signatures in one block',
      signature: sign(2, ben, `--local-user ${ada}`),
    },
    {
      ...good,
      name: 'a good and a bad signature',
      key: key + benKey,
      signature: concat(binary(signature), sign(2, ben, '--no-armor', 'other')),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'ECDSA key in the keyring',
      key: key + nistKey,
      signature: byNist,
      expected: 'unsupported',
      output: /ECDSA/,
    },
    { ...good, name: 'ECDSA key alone', key: nistKey, signature: byNist, expected: 'unsupported' },
    { ...good, name: 'ECDSA key not in the keyring', signature: byNist, expected: 'invalid' },
    {
      ...good,
      name: 'ECDSA and Ed25519 signatures',
      key: key + nistKey,
      signature: sign(2, nist, `--local-user ${ada}`),
    },
    {
      ...good,
      name: 'expired signature',
      signature: sign(2, ada, '--default-sig-expire 1m'),
      expected: 'invalid',
    },
    {
      ...good,
      name: 'signature that expires later',
      signature: sign(2, ada, '--default-sig-expire 60y'),
    },
    { ...good, name: 'future signature', signature: sign(12 * 60, ada), expected: 'invalid' },
    {
      ...good,
      name: 'notation',
      signature: sign(2, ada, '--sig-notation a@lab=1'),
    },
    {
      ...good,
      name: 'critical notation',
      signature: sign(2, ada, '--sig-notation !a@lab=1'),
      expected: 'unsupported',
    },
    {
      ...good,
      name: 'critical policy URL',
      signature: sign(2, ada, '--sig-policy-url !https://lab.example'),
    },
    {
      ...good,
      name: 'SHA-1',
      signature: sign(2, ada, '--digest-algo SHA1'),
      expected: 'unsupported',
    },
    {
      ...inline,
      name: 'gpg --sign',
      signature: gpg(2, `--local-user ${ada} --sign`, MESSAGE),
      expected: 'unsupported',
    },
    {
      ...inline,
      name: 'gpg --armor --sign',
      signature: gpg(2, `--local-user ${ada} -a --sign`, MESSAGE),
      expected: 'unsupported',
    },
    { ...text('a \nb'), name: 'text mode, other line endings', file: 'a \r\nb' },
    {
      ...text('a \nb'),
      name: 'text mode, trailing space removed',
      file: 'a\nb',
      expected: 'invalid',
    },
    { ...text('a\nb'), name: 'text mode, CR added', file: 'a\r\r\nb', expected: 'unsupported' },
    { ...text('a\n'), name: 'text mode, CR at the end', file: 'a\n\r', expected: 'unsupported' },
    { ...text('a\rb\n'), name: 'text mode, lone CR', expected: 'unsupported' },
    { ...text('a\0\n'), name: 'text mode, NUL', expected: 'unsupported' },
    { ...inline, name: 'cleartext' },
    {
      ...inline,
      name: 'cleartext, other Hash header',
      signature: clear.replace(/SHA\d+/, 'SHA384'),
      expected: 'invalid',
    },
    {
      ...inline,
      name: 'cleartext, no Hash header',
      signature: clear.replace(/Hash.*\n/, ''),
      expected: 'invalid',
    },
    {
      ...inline,
      name: 'cleartext after unsigned text',
      signature: `Pay Eve.\n${clear}`,
      expected: 'unsupported',
    },
    {
      ...inline,
      name: 'cleartext, text between signatures',
      signature: `${clear}Pay Eve.\n${byBen}`,
      expected: 'unsupported',
    },
    { ...inline, name: 'two cleartexts', signature: clear + clear, expected: 'unsupported' },
    ...pasted({ ...good, name: 'pasted' }),
    ...pasted({ ...inline, name: 'pasted cleartext' }),
  ];

  // The revocation certificate that gpg stores at key creation has a colon before its BEGIN line.
  const stored = dir.read(`openpgp-revocs.d/${ada}.rev`);
  const certificate = stored.slice(stored.indexOf(':-----BEGIN') + 1);
  gpg(3, '--import', certificate);
  const revoked = exported(ada);
  const refused = {
    signature,
    expected: 'invalid',
    output: /revoked/,
    original: { key: revoked },
  } as const;
  found.push(
    { ...refused, name: 'revoked', key: revoked },
    { ...refused, name: 'revoked copy last', key: key + revoked, original: {} },
    { ...refused, name: 'revoked copy first', key: revoked + key, original: {} },
    {
      ...refused,
      name: 'revoked copy in a binary keyring',
      key: binary(key + benKey + revoked),
      original: {},
    },
    { ...refused, name: 'revocation certificate appended', key: key + certificate },
    { ...refused, name: 'revocation certificate prepended', key: certificate + key },
    {
      ...refused,
      name: 'revocation certificate after another key',
      key: key + benKey + certificate,
    },
    { ...refused, name: 'stored revocation file appended', key: key + stored },
    {
      ...refused,
      name: 'binary revocation after armour',
      key: concat(key, binary(certificate)),
      expected: 'unreadable',
      output: /mixes/,
    },
    {
      ...refused,
      name: 'armoured revocation after binary',
      key: concat(binary(key), certificate),
      expected: 'unreadable',
      output: /mixes/,
    },
    {
      ...refused,
      name: 'truncated revocation',
      key: key + certificate.slice(0, -60),
      expected: 'unreadable',
      output: /corrupt or truncated/,
    },
    {
      ...refused,
      name: 'revocation certificate alone',
      key: certificate,
      expected: 'unreadable',
      output: /revocation cert/,
    },
    {
      name: "another key's revocation",
      key: benKey + certificate,
      signature: byBen,
      expected: 'valid',
      original: { key: benKey },
    },
  );

  // Answers to "reason for revocation": 0 none, 1 compromised, 2 superseded, 3 no longer used.
  for (const reason of [0, 1, 2, 3]) {
    for (const part of ['key', 'subkey']) {
      const id = create(`${part}${reason}`);
      const primaryOnly = exported(id);
      gpg(1, `--quick-add-key ${id} ed25519 sign never`);
      const [before, after, old] = [sign(2, id), sign(4, id), exported(id)];
      edit(3, id, [...(part === 'key' ? [] : ['key 1']), 'revkey', 'y', `${reason}`, '', 'y']);
      const name = `${part} revoked for reason ${reason}`;
      const key = primaryOnly + old + exported(id);
      found.push(
        {
          name: `${name}, signed before`,
          key,
          signature: before,
          expected: reason < 2 ? 'invalid' : 'valid',
          output: /revoked/,
        },
        {
          name: `${name}, signed after`,
          key,
          signature: after,
          expected: 'invalid',
          output: /revoked/,
        },
      );
    }
  }

  // The key expires in March. The owner extends it in February, and signs in January and April.
  const id = create('extended', 'ed25519 sign 70d');
  const [short, early] = [exported(id), sign(1, id)];
  gpg(2, `--quick-set-expire ${id} never`);
  const [long, late] = [exported(id), sign(4, id)];
  gpg(4, `--quick-add-key ${nist} ed25519 sign never`);
  found.push(
    {
      name: 'signed before the key expired',
      key: short,
      signature: early,
      expected: 'valid',
      output: /warning: the key expired/,
    },
    { name: 'signed after the key expired', key: short, signature: late, expected: 'invalid' },
    { name: 'extended', key: long, signature: late, expected: 'valid' },
    { name: 'extended copy last', key: short + long, signature: late, expected: 'valid' },
    { name: 'extended copy first', key: long + short, signature: late, expected: 'valid' },
    {
      name: 'signed before the extension',
      key: long,
      signature: early,
      expected: 'unsupported',
      output: /earlier export/,
    },
    {
      name: 'signed before the extension, both copies',
      key: long + short,
      signature: early,
      expected: 'valid',
    },
    {
      name: 'subkey of an ECDSA key',
      key: exported(nist),
      signature: sign(5, nist),
      expected: 'unsupported',
    },
  );
  return found;
}
