/** Reads the private key files that ssh-keygen, openssl and age write, and explains all others. */
import { execFileSync } from 'node:child_process';
import { createPrivateKey, generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { armor, Encrypter } from 'age-encryption';
import { afterAll, describe, expect, it } from 'vitest';
import { toHex, utf8Bytes } from '../../src/base/bytes.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { readPrivateKey } from '../../src/cli/private-key/read.ts';
import { ageRecipient } from '../../src/formats/age-key.ts';
import { der, derInteger, derOid, TAG } from '../../src/formats/der.ts';
import { base64Lines, readArmour } from '../../src/formats/files/armour.ts';
import { sshKeyBlob } from '../../src/formats/ssh-key.ts';
import { reveal } from '../../src/threshold/secret.ts';
import { suiteOf } from '../../src/threshold/suites/index.ts';
import { privateScalar } from '../../src/threshold/suites/private-scalar.ts';
import { lacks } from '../support/programs.ts';
import { inProcess } from './harness.ts';

const PASSPHRASE = 'grüne Äpfel';
const SUITES = {
  Ed25519: 'ed25519',
  X25519: 'x25519',
  'P-256': 'ecdsa-p256',
  secp256k1: 'ecdsa-secp256k1',
} as const;

const home = mkdtempSync(join(tmpdir(), 'bzzz-private-key-'));
afterAll(() => rmSync(home, { recursive: true, force: true }));

const sh = (line: string, input?: Uint8Array): Buffer =>
  execFileSync('sh', ['-ec', line], {
    cwd: home,
    env: { ...process.env, PASSPHRASE },
    stdio: 'pipe',
    ...(input && { input }),
  });

function read(file: Uint8Array | string, passphrase = PASSPHRASE) {
  const passphrases = async () => [utf8Bytes(passphrase)];
  return readPrivateKey(Buffer.from(file), { name: 'FILE', passphrases });
}

/** Returns the public key that the cluster would have after importing the file. */
async function publicKeyOf(file: Uint8Array | string): Promise<Uint8Array> {
  const { curve, secret } = await read(file);
  const suite = suiteOf(SUITES[curve]);
  const signingShare = privateScalar(suite.name, secret);
  return suite.publicKeyBytes(suite.verifyingShareOf({ index: 1, signingShare }));
}

const problemOf = (file: Uint8Array | string, passphrase?: string): Promise<string> =>
  read(file, passphrase).then(
    () => 'accepted',
    ({ message }: BzzzError) => message,
  );

/** The ways in which editors and shells save a text file. */
function savedAs(file: Uint8Array): readonly Uint8Array[] {
  const crlf = Buffer.from(file).toString().replaceAll('\n', '\r\n');
  const utf16 = (): Buffer => Buffer.from(`\ufeff${crlf}`, 'utf16le');
  const texts = [crlf, `\ufeff${crlf}`, crlf.trimEnd(), `\n${crlf}\n\n`];
  return [file, ...texts.map((text) => Buffer.from(text)), utf16(), utf16().swap16()];
}

function sshKey(options: string): { file: Buffer; blob: string } {
  const file = sh(`rm -f id id.pub; ssh-keygen -q -a 1 -f id -N '' ${options}; cat id`);
  return { file, blob: sh('cut -d" " -f2 id.pub').toString().trim() };
}

const pem = (label: string, bytes: Uint8Array): string =>
  `-----BEGIN ${label}-----\n${base64Lines(bytes, 64)}-----END ${label}-----\n`;

const sshBlobOf = async (file: Uint8Array): Promise<string> =>
  Buffer.from(sshKeyBlob(await publicKeyOf(file))).toString('base64');

describe.skipIf(lacks('ssh-keygen'))('keys from ssh-keygen', () => {
  it.each([
    '-t ed25519',
    '-t ecdsa',
    '-t ed25519 -N "$PASSPHRASE"',
    '-t ecdsa -N "$PASSPHRASE" -m PEM',
    '-t ecdsa -N "$PASSPHRASE" -m PKCS8',
  ])('keep their public key with %s, however they are saved', async (options) => {
    const { file, blob } = sshKey(options);
    for (const saved of savedAs(file)) expect(await sshBlobOf(saved)).toBe(blob);
  });

  it('can have every cipher, and a wrong passphrase is recognized', async () => {
    for (const cipher of sh('ssh -Q cipher').toString().trim().split('\n')) {
      const { file, blob } = sshKey(`-t ecdsa -N "$PASSPHRASE" -Z ${cipher}`);
      expect(await sshBlobOf(file), cipher).toBe(blob);
      expect(await problemOf(file, 'other'), cipher).toBe('wrong passphrase for FILE');
    }
  });

  it('can have a scalar with leading zeros', async () => {
    const scalar = Buffer.from('0000'.padEnd(64, '7b'), 'hex');
    const sec1 = Buffer.from(`30310201010420${toHex(scalar)}a00a06082a8648ce3d030107`, 'hex');
    const key = createPrivateKey({ key: sec1, format: 'der', type: 'sec1' });
    const converted = sh(
      `rm -f id; umask 077; openssl ec -out id; ssh-keygen -q -p -N '' -f id >&2; cat id`,
      Buffer.from(key.export({ format: 'pem', type: 'sec1' })),
    );
    expect(converted.toString()).toContain('OPENSSH');
    for (const file of [sec1, converted])
      expect(toHex(reveal((await read(file)).secret))).toBe(toHex(scalar));
  });

  it('are refused with the reason if they are not usable private keys', async () => {
    expect(await problemOf(sshKey('-t rsa -b 1024 -N other').file)).toMatch(/is an RSA key/);
    expect(await problemOf(sshKey('-t ecdsa -b 384').file)).toMatch(/is a P-384 key/);
    expect(await problemOf(sh('cat id.pub'))).toMatch(/is a public key/);
    expect(await problemOf(sh('ssh-keygen -e -f id.pub'))).toMatch(/is a public key/);
    const certificate = sh('ssh-keygen -q -s id -I ada id.pub; cat id-cert.pub');
    expect(await problemOf(certificate)).toMatch(/is a certificate/);
    for (const [type, expected] of [
      ['sk-ssh-ed25519@openssh.com', /is a stub for a FIDO security key/],
      ['ssh-dss', /is a DSA key/],
    ] as const) {
      const head = new SshWriter().raw('openssh-key-v1\0').string('none').string('none').string('');
      const file = head.u32(1).strings([type]).string('private').bytes();
      expect(await problemOf(pem('OPENSSH PRIVATE KEY', file))).toMatch(expected);
    }
  });

  it('never turn into another key when they are cut or a bit flips', async () => {
    for (const options of ['-t ed25519', '-t ecdsa']) {
      const { file, blob } = sshKey(options);
      const bytes = readArmour(file.toString()).blocks[0]!.bytes!;
      expect(await problemOf(file.subarray(0, 200))).toMatch(/truncated/);
      for (let i = 1; i < bytes.length; i++) {
        expect(await problemOf(pem('OPENSSH PRIVATE KEY', bytes.subarray(0, i)))).toMatch(/^FILE /);
        const flipped = Buffer.from(pem('OPENSSH PRIVATE KEY', bytes.with(i, bytes[i]! ^ 1)));
        const problem = await problemOf(flipped);
        if (problem === 'accepted') expect(await sshBlobOf(flipped)).toBe(blob);
        else expect(problem).toMatch(/^FILE /);
      }
    }
  });
});

describe.skipIf(lacks('openssl'))('keys from openssl', () => {
  const PASS = '-passout env:PASSPHRASE';
  const PKCS8 = [
    'pkcs8 -topk8 -nocrypt -outform DER',
    `pkcs8 -topk8 ${PASS}`,
    `pkcs8 -topk8 -outform DER ${PASS}`,
    `pkcs8 -topk8 -scrypt ${PASS}`,
  ];
  const SEC1 = [
    'ec',
    'ec -outform DER',
    'ec -no_public',
    'ec -conv_form compressed',
    'ec -param_enc explicit',
    `ec -aes256 ${PASS}`,
    `ec -des3 ${PASS}`,
  ];

  it.each([
    ['ed25519', PKCS8],
    ['x25519', PKCS8],
    ['EC -pkeyopt ec_paramgen_curve:P-256', [...PKCS8, ...SEC1]],
    ['EC -pkeyopt ec_paramgen_curve:secp256k1', [...PKCS8, ...SEC1]],
  ])('keep their public key with %s, in every encoding', async (algorithm, conversions) => {
    const key = sh(`openssl genpkey -algorithm ${algorithm}`);
    const isEc = algorithm.startsWith('EC');
    const form = isEc ? '-ec_conv_form compressed' : '';
    const spki = sh(`openssl pkey -pubout -outform DER ${form}`, key);
    const expected = toHex(spki.subarray(isEc ? -33 : -32));
    for (const saved of savedAs(key)) expect(toHex(await publicKeyOf(saved))).toBe(expected);
    for (const conversion of conversions) {
      const file = sh(`openssl ${conversion}`, key);
      expect(toHex(await publicKeyOf(file)), conversion).toBe(expected);
      expect(await problemOf(file.subarray(0, 40)), conversion).toMatch(/truncated/);
      if (conversion.includes(PASS))
        expect(await problemOf(file, 'other'), conversion).toBe('wrong passphrase for FILE');
    }
  });

  it('can follow parameters, or be beside a certificate', async () => {
    const key = sh('openssl ecparam -name prime256v1 -genkey | tee ec.key');
    const certificate = sh('openssl req -x509 -key ec.key -subj /CN=CA -text');
    expect(key.toString()).toContain('EC PARAMETERS');
    const expected = await publicKeyOf(sh('openssl pkey', key));
    for (const file of [`${key}`, `${key}${certificate}`, `${certificate}${key}`])
      expect(await publicKeyOf(file)).toEqual(expected);
  });

  it('are refused with the reason if they are not usable private keys', async () => {
    sh('openssl genpkey -algorithm ed25519 -out ed.key; openssl genrsa -out rsa.key 1024');
    const { privateKey: dsa } = generateKeyPairSync('dsa', {
      modulusLength: 1024,
      divisorLength: 160,
    });
    writeFileSync(join(home, 'dsa.key'), dsa.export({ format: 'pem', type: 'pkcs8' }));
    const selfSigned = 'openssl req -x509 -key ed.key -subj /CN=CA';
    const legacy = `openssl pkcs8 -topk8 -provider legacy -provider default -in ed.key ${PASS}`;
    for (const [line, expected] of [
      ['cat rsa.key', /is an RSA key/],
      ['openssl rsa -in rsa.key -traditional', /is an RSA key/],
      ['openssl rsa -in rsa.key -traditional -outform DER', /is an RSA key/],
      [`openssl pkey -in rsa.key -aes256 ${PASS}`, /is an RSA key/],
      ['cat dsa.key', /is a DSA key/],
      ['openssl dsa -in dsa.key -outform DER', /is a DSA key/],
      ['openssl genpkey -algorithm ed448', /is an Ed448 key/],
      ['openssl ecparam -name secp384r1 -genkey', /is a P-384 key/],
      ['openssl ecparam -name brainpoolP256r1 -genkey', /brainpoolP256r1/],
      ['openssl pkey -in ed.key -pubout', /is a public key/],
      ['openssl pkey -in ed.key -pubout -outform DER', /is a public key/],
      [selfSigned, /is a certificate,/],
      [`${selfSigned} -outform DER`, /is a certificate,/],
      ['openssl req -new -key ed.key -subj /CN=CA', /is a certificate request/],
      [`openssl pkcs12 -export -nocerts -inkey ed.key ${PASS}`, /is a PKCS#12 archive/],
      [`${legacy} -v1 PBE-MD5-DES`, /cannot be decrypted/],
      ['cat ed.key rsa.key', /contains 2 private keys/],
      ['sed 2d rsa.key', /truncated/],
      ['true', /is empty/],
      ['echo hello', /does not contain a private key/],
    ] as const)
      expect(await problemOf(sh(line)), line).toMatch(expected);
  });
});

it('reads a key with the empty passphrase, without asking for it', async () => {
  const { privateKey } = generateKeyPairSync('ed25519');
  const file = privateKey.export({
    format: 'pem',
    type: 'pkcs8',
    cipher: 'aes-256-cbc',
    passphrase: '',
  });
  expect(file).toContain('ENCRYPTED');
  const passphrases = () => Promise.reject(new Error('asked'));
  const { secret } = await readPrivateKey(Buffer.from(file), { name: 'FILE', passphrases });
  expect(Buffer.from(reveal(secret)).toString('base64url')).toBe(
    privateKey.export({ format: 'jwk' }).d,
  );
});

describe('an intact file in another format is not called damaged', () => {
  const zeros = der(TAG.octetString, new Uint8Array(16));
  const sequence = (...values: Uint8Array[]) => der(TAG.sequence, ...values);
  const numbers = (...hex: string[]) => hex.map((one) => derInteger(Buffer.from(one, 'hex')));
  const encrypted = (kdf: string, costs: string[], cipher: string) => {
    const derivation = sequence(derOid(kdf), sequence(zeros, ...numbers(...costs)));
    const scheme = sequence(derivation, sequence(derOid(cipher), zeros));
    return sequence(sequence(derOid('1.2.840.113549.1.5.13'), scheme), zeros);
  };
  const ageFile = (version: string, stanza: string) =>
    `age-encryption.org/${version}\n-> ${stanza}\n\n--- ${'A'.repeat(43)}\n`;

  it.each([
    ['is a cosign key', pem('ENCRYPTED SIGSTORE PRIVATE KEY', utf8Bytes('{"kdf":{}}'))],
    ['is a TPM key file', pem('TSS2 PRIVATE KEY', zeros)],
    ['of the type NEBULA X25519 PRIVATE KEY', pem('NEBULA X25519 PRIVATE KEY', zeros)],
    ['of the type DH PARAMETERS', pem('DH PARAMETERS', zeros)],
    ['in place of its line breaks', pem('PRIVATE KEY', zeros).replaceAll('\n', '\\n')],
    ['is a base64-encoded PEM file', btoa(pem('PRIVATE KEY', zeros))],
    ['is a JSON Web Key', '{"kty":"OKP","d":"AA"}'],
    ['is a minisign or signify key', 'untrusted comment: minisign encrypted secret key\nAAAA\n'],
    ['is a gzip file', gzipSync('key')],
    ['DER file of an unknown type', sequence(derOid('1.2.3'), zeros)],
    ['unsupported type (1.2.3.4)', sequence(...numbers('00'), sequence(derOid('1.2.3.4')), zeros)],
    ['with AES-GCM', encrypted('1.2.840.113549.1.5.12', ['01'], '2.16.840.1.101.3.4.1.46')],
    ['the algorithm 1.2.3.4', encrypted('1.2.3.4', ['01'], '2.16.840.1.101.3.4.1.42')],
    [
      'more memory',
      encrypted('1.3.6.1.4.1.11591.4.11', ['010000', '08', '01'], '2.16.840.1.101.3.4.1.42'),
    ],
    ['age file of version v2', ageFile('v2', 'X25519')],
    ['to an age recipient', ageFile('v1', 'ssh-ed25519 a b')],
    ['work factor exceeds', ageFile('v1', `scrypt ${'A'.repeat(22)} 22`)],
  ])('and the error says "%s"', async (expected, file) => {
    const text = await read(file).then(
      String,
      ({ message, why }: BzzzError) => `${message}: ${why}`,
    );
    expect(text).toContain(expected);
  });
});

it('refuses a PKCS#8 key with an excessive key derivation before it asks for the passphrase', async () => {
  const zeros = der(TAG.octetString, new Uint8Array(16));
  const algorithm = (id: string, parameters: Uint8Array) =>
    der(TAG.sequence, derOid(id), parameters);
  const kdf = (id: string, ...numbers: string[]) =>
    algorithm(
      id,
      der(TAG.sequence, zeros, ...numbers.map((hex) => derInteger(Buffer.from(hex, 'hex')))),
    );
  const aes = algorithm('2.16.840.1.101.3.4.1.42', zeros);
  const pbes2 = (inner: Uint8Array) =>
    algorithm('1.2.840.113549.1.5.13', der(TAG.sequence, inner, aes));
  const outcomeOf = (scheme: Uint8Array): Promise<string | undefined> =>
    readPrivateKey(der(TAG.sequence, scheme, zeros), {
      name: 'FILE',
      passphrases: () => Promise.reject({ why: 'asked' }),
    }).then(String, ({ why }: BzzzError) => why);
  const [pbkdf2, scrypt] = ['1.2.840.113549.1.5.12', '1.3.6.1.4.1.11591.4.11'];
  for (const scheme of [
    pbes2(kdf(pbkdf2, '7fffffff')),
    pbes2(kdf(scrypt, '4000', '08', '4000')),
    kdf('1.2.840.113549.1.12.1.3', '7fffffff'),
  ])
    expect(await outcomeOf(scheme)).toContain('exceeds the limit');
  // A million iterations with a key length, and OpenSSL's defaults for scrypt.
  for (const inner of [kdf(pbkdf2, '0f4240', '20'), kdf(scrypt, '4000', '08', '01')])
    expect(await outcomeOf(pbes2(inner))).toBe('asked');
});

describe.skipIf(lacks('age-keygen'))('identities from age-keygen', () => {
  function identity(): { file: Buffer; recipient: string } {
    const file = sh('age-keygen');
    return { file, recipient: sh('age-keygen -y', file).toString().trim() };
  }
  function encrypted(file: Uint8Array): Promise<Uint8Array> {
    const encrypter = new Encrypter();
    encrypter.setPassphrase(PASSPHRASE);
    encrypter.setScryptWorkFactor(4);
    return encrypter.encrypt(file);
  }

  it('keep their recipient, also with a passphrase', async () => {
    const { file, recipient } = identity();
    const binary = await encrypted(file);
    for (const saved of [...savedAs(file), binary, ...savedAs(utf8Bytes(armor.encode(binary)))])
      expect(ageRecipient(await publicKeyOf(saved))).toBe(recipient);
    expect(await problemOf(binary, 'other')).toBe('wrong passphrase for FILE');
    for (const length of [25, 60, 160, binary.length - 1])
      expect(await problemOf(binary.subarray(0, length))).toMatch(/truncated/);
  });

  it('are refused with the reason if they are not usable private keys', async () => {
    const { file, recipient } = identity();
    expect(await problemOf(`${file}${identity().file}`)).toMatch(/contains 2 private keys/);
    expect(await problemOf(file.subarray(0, -5))).toMatch(/truncated/);
    expect(await problemOf(`${recipient}\n`)).toMatch(/is a public key/);
    expect(await problemOf('AGE-PLUGIN-YUBIKEY-1QQQ\n')).toMatch(/age plugin/);
    expect(await problemOf(sh(`age -r ${recipient}`, file))).toMatch(/to an age recipient/);
  });
});

describe('`key import` fails before it connects to a daemon', () => {
  const path = (name: string): string => join(home, name);
  const { privateKey } = generateKeyPairSync('ed25519');
  const encoding = { format: 'pem', type: 'pkcs8' } as const;
  const files = {
    plain: privateKey.export(encoding),
    locked: privateKey.export({ ...encoding, cipher: 'aes-256-cbc', passphrase: PASSPHRASE }),
    wrong: 'other\n',
    padded: `${PASSPHRASE.normalize('NFD')} \n\n`,
    // As `openssl -passout file:lines` encrypts it.
    exact: privateKey.export({ ...encoding, cipher: 'aes-256-cbc', passphrase: ' word \r' }),
    lines: ' word \r\nsecond line\r\n',
    large: 'x'.repeat(300_000),
    share: '{"signing_share":"00"}',
  };
  for (const [name, text] of Object.entries(files))
    writeFileSync(path(name), text, { mode: 0o600 });

  it.each([
    ['plain', [], '--threshold is required'],
    ['plain', ['--threshold=2', '--suite=p256'], 'specify ed25519'],
    ['plain', ['--public', path('share'), '--participants=a,b'], 'is a private key'],
    ['share', ['--public', path('share')], '--participants is required'],
    ['share', ['--public', path('share'), '--threshold=2'], '--threshold cannot be used'],
    ['share', ['--threshold=2'], 'is a FROST key package'],
    ['locked', ['--threshold=2'], 'specify --passphrase-file'],
    ['locked', ['--threshold=2', '--passphrase-file', path('wrong')], 'wrong passphrase'],
    ['locked', ['--threshold=2', '--suite=p256', '--passphrase-file', path('padded')], 'Ed25519'],
    ['exact', ['--threshold=2', '--suite=p256', '--passphrase-file', path('lines')], 'Ed25519'],
    ['large', ['--threshold=2'], 'is too large'],
    ['absent', ['--threshold=2'], 'not found'],
  ])('with the file %s and %j', async (name, options, expected) => {
    const args = ['key', 'import', path(name), '--name=old', ...options];
    const { code, stdout, stderr } = await inProcess(args, { home });
    expect(stderr).toContain(expected);
    expect(code).not.toBe(0);
    expect(stdout + stderr).not.toContain(readFileSync(path('plain'), 'utf8').split('\n')[1]);
  });

  it('if that daemon is remote, or belongs to another user', async () => {
    let connections = 0;
    const server = () =>
      createServer((socket) => {
        connections++;
        socket.destroy();
      });
    const servers = [server().listen(0, '127.0.0.1'), server().listen(path('group.sock'))] as const;
    await Promise.all(servers.map((one) => once(one, 'listening')));
    const { port } = servers[0].address() as AddressInfo;
    const args = ['key', 'import', path('plain'), '--name=old', '--threshold=2'];
    const remote = await inProcess([...args, `--endpoint=127.0.0.1:${port}`], { home });
    const env = { BZZZ_DATA_DIR: path('data'), BZZZ_GROUP_SOCKET: path('group.sock') };
    const group = await inProcess(args, { home, env });
    for (const one of servers) one.close();
    expect(remote.stderr).toContain('through a remote host');
    expect(group.stderr).toContain("only the daemon's owner");
    expect(connections).toBe(0);
  });
});
