/**
 * Generates the test vectors: messages that common tools signed, each with its public key and
 * signature. Needs OpenSSH with its server, git, minisign, GnuPG, openssl and npm. All private keys
 * are discarded.
 *
 *     node test/formats/vectors/make.ts > test/formats/vectors/signed.json
 */
import { spawn } from 'node:child_process';
import { createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SshReader, SshWriter } from '../../../src/base/ssh-wire.ts';
import { DerReader, TAG } from '../../../src/formats/der.ts';
import { sshKeyBlob } from '../../../src/formats/ssh-key.ts';

const home = mkdtempSync(join(tmpdir(), 'vectors-'));
const at = (name: string): string => join(home, name);
const put = (name: string, text: string | Uint8Array): string => {
  writeFileSync(at(name), text, { mode: 0o600 });
  return at(name);
};

/** Runs a program in the temporary directory and returns its output. */
function run(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  return new Promise<Buffer>((resolve, reject) => {
    const child = spawn(program, args, {
      cwd: home,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, HOME: home, LC_ALL: 'C', ...env },
    });
    const [out, err]: Buffer[][] = [[], []];
    child.stdout.on('data', (data: Buffer) => out?.push(data));
    child.stderr.on('data', (data: Buffer) => err?.push(data));
    child.on('close', (code) =>
      code === 0
        ? resolve(Buffer.concat(out ?? []))
        : reject(new Error(`${program} ${args}: ${err}`)),
    );
  });
}

interface Vector {
  readonly name: string;
  readonly message: string;
  readonly shown?: string;
  readonly groupKey: string;
  readonly signature: string;
}
const vectors: Vector[] = [];
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const rawKey = (key: KeyObject): Uint8Array =>
  key.export({ format: 'der', type: 'spki' }).subarray(-32);

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const groupKey = rawKey(publicKey);
const blob = sshKeyBlob(groupKey);
put('key.pem', privateKey.export({ format: 'pem', type: 'pkcs8' }));
put('key.pub', `ssh-ed25519 ${Buffer.from(blob).toString('base64')} ada\n`);

const add = (
  name: string,
  message: Uint8Array,
  signature: Uint8Array,
  shown?: Uint8Array,
): void => {
  const more = shown === undefined ? {} : { shown: hex(shown) };
  vectors.push({
    name,
    message: hex(message),
    ...more,
    groupKey: hex(groupKey),
    signature: hex(signature),
  });
};

// -- SSH: an agent that records the messages that it signs

let requested: Uint8Array = new Uint8Array(0);

function answer(frame: Uint8Array): Uint8Array {
  const reader = new SshReader(frame);
  const type = reader.u8();
  if (type === 11) return new SshWriter().u8(12).u32(1).string(blob).string('ada').bytes();
  if (type === 27) return Uint8Array.of(6);
  if (type !== 13) return Uint8Array.of(5);
  reader.string();
  requested = Uint8Array.from(reader.string());
  const signature = new SshWriter().string('ssh-ed25519').string(sign(null, requested, privateKey));
  return new SshWriter().u8(14).string(signature.bytes()).bytes();
}

const agent = createServer((socket) => {
  let have = Buffer.alloc(0);
  socket.on('data', (data: Buffer) => {
    have = Buffer.concat([have, data]);
    while (have.length >= 4 && have.length >= 4 + have.readUInt32BE()) {
      const size = have.readUInt32BE();
      socket.write(new SshWriter().string(answer(have.subarray(4, 4 + size))).bytes());
      have = have.subarray(4 + size);
    }
  });
});
await new Promise<void>((resolve) => agent.listen(at('agent.sock'), resolve));
const ssh = { SSH_AUTH_SOCK: at('agent.sock') };

/** Runs a program, and adds the message that the agent signed as a vector. */
async function signed(name: string, program: string, args: readonly string[], shown?: string) {
  await run(program, args, ssh);
  const bytes = shown === undefined ? undefined : Buffer.from(shown);
  add(name, requested, sign(null, requested, privateKey), bytes);
}

/** Returns ssh options for logging in to a private sshd over stdin and stdout. */
async function loginOptions(): Promise<readonly string[]> {
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', at('host')]);
  put('authorized', readFileSync(at('key.pub')));
  const keys = `HostKey ${at('host')}\nAuthorizedKeysFile ${at('authorized')}\n`;
  const config = `${keys}StrictModes no\nUsePAM no\n`;
  const server = `ProxyCommand /usr/sbin/sshd -i -f ${put('sshd_config', config)}`;
  const known = 'StrictHostKeyChecking no';
  return [server, known, `UserKnownHostsFile ${at('known')}`, 'BatchMode yes'].flatMap((option) => [
    '-o',
    option,
  ]);
}

const login = await loginOptions();
await signed('ssh login', 'ssh', ['-F', 'none', ...login, 'vector', 'true']);
const unbound = ['-o', 'PubkeyAuthentication unbound'];
await signed('ssh login without a host', 'ssh', [
  '-F',
  'none',
  ...unbound,
  ...login,
  'vector',
  'true',
]);

const certify = (name: string, file: string, ...args: readonly string[]) =>
  signed(name, 'ssh-keygen', ['-q', '-Us', at('key.pub'), ...args, at(file)]);

for (const [file, ...kind] of [
  ['ed25519', '-t', 'ed25519'],
  ['rsa', '-t', 'rsa', '-b', '2048'],
  ['p256', '-t', 'ecdsa', '-b', '256'],
  ['p521', '-t', 'ecdsa', '-b', '521'],
] as const) {
  await run('ssh-keygen', ['-q', ...kind, '-N', '', '-C', '', '-f', at(file)]);
}
/** Builds a public key for a hardware token. ssh-keygen can certify it without the token. */
const token = (type: string, ...parts: readonly (Uint8Array | string)[]): string => {
  const writer = new SshWriter().string(type);
  for (const part of parts) writer.string(part);
  return `${type} ${Buffer.from(writer.bytes()).toString('base64')}\n`;
};
put('sk.pub', token('sk-ssh-ed25519@openssh.com', groupKey, 'ssh:'));
const p256 = new SshReader(
  Buffer.from(`${readFileSync(at('p256.pub'))}`.split(' ')[1] ?? '', 'base64'),
);
const [, curve, point] = [p256.string(), p256.string(), p256.string()];
put('sk256.pub', token('sk-ecdsa-sha2-nistp256@openssh.com', curve ?? '', point ?? '', 'ssh:'));

await certify('certificate for 8 h', 'ed25519.pub', '-I', 'alice', '-n', 'root', '-V', '+8h');
const restricted = ['-O', 'clear', '-O', 'force-command=ls -l', '-O', 'source-address=10.0.0.0/8'];
const always = ['-I', 'backup', '-n', 'deploy,backup', '-V', 'always:forever'];
await certify('certificate with a command', 'rsa.pub', ...always, ...restricted);
const host = ['-h', '-I', 'shelf', '-n', 'shelf.lab', '-V', '+30d', '-z', '7'];
await certify('host certificate', 'p256.pub', ...host);
await certify('certificate of a P-521 key', 'p521.pub', '-I', 'p521', '-n', 'ops', '-V', '+1d');
await certify('certificate of a token', 'sk.pub', '-I', 'token', '-n', 'ops', '-V', '+1d');
await certify('certificate of a P-256 token', 'sk256.pub', '-I', 'token', '-V', '+1d');

put('file.txt', 'Origin: lab\nSuite: stable\n');
await signed(
  ...(['file signed by ssh', 'ssh-keygen'] as const),
  ['-q', '-Y', 'sign', '-n', 'file', '-f', at('key.pub'), at('file.txt')],
  'Origin: lab\nSuite: stable\n',
);

// -- git

const git = (...args: readonly string[]) =>
  run('git', args, {
    ...ssh,
    GIT_CONFIG_NOSYSTEM: '1',
    GIT_AUTHOR_NAME: 'Ada',
    GIT_AUTHOR_EMAIL: 'ada@lab',
    GIT_COMMITTER_NAME: 'Bob',
    GIT_COMMITTER_EMAIL: 'bob@lab',
  });
await git('init', '-q', '.');
await git('config', 'gpg.format', 'ssh');
await git('config', 'user.signingkey', at('key.pub'));
await git('commit', '-q', '--allow-empty', '-S', '-m', 'Fix the lock', '-m', 'It stuck.');
const commit = `${await git('cat-file', 'commit', 'HEAD')}`.replace(/^gpgsig .*\n(?: .*\n)*/m, '');
add('git commit', requested, sign(null, requested, privateKey), Buffer.from(commit));
await git('tag', '-s', '-m', 'First release', 'v1.0');
const tag = `${await git('cat-file', 'tag', 'v1.0')}`.replace(/-----BEGIN SSH.*$/s, '');
add('git tag', requested, sign(null, requested, privateKey), Buffer.from(tag));
agent.close();

// -- X.509: the signed part is the certificate's first element

function x509(name: string, file: string): void {
  const all = readFileSync(at(file));
  const parts = new DerReader(new DerReader(all).content(TAG.sequence));
  add(name, parts.encoded(TAG.sequence), all.subarray(-64));
}

const der = ['-outform', 'DER', '-out'];
const ca = ['-subj', '/O=Lab/CN=Lab CA', '-key', at('key.pem'), '-days', '3650'];
await run('openssl', ['req', '-x509', '-new', ...ca, '-out', at('ca.pem')]);
await run('openssl', ['x509', '-in', at('ca.pem'), ...der, at('ca.der')]);
x509('own CA certificate', 'ca.der');
const request = [
  '-newkey',
  'ed25519',
  '-nodes',
  '-keyout',
  at('shelf.pem'),
  '-subj',
  '/CN=shelf.lab',
];
await run('openssl', ['req', '-new', ...request, '-out', at('shelf.csr')]);
put('names', 'subjectAltName=DNS:shelf.lab,IP:10.0.0.7,IP:fd00::7\nextendedKeyUsage=serverAuth\n');
const issue = ['-CA', at('ca.pem'), '-CAkey', at('key.pem'), '-CAcreateserial', '-days', '30'];
const csr = ['-req', '-in', at('shelf.csr'), '-extfile', at('names')];
await run('openssl', ['x509', ...csr, ...issue, ...der, at('shelf.der')]);
x509('server certificate', 'shelf.der');
const revoked = 'R\t270101000000Z\t261224000000Z\t0123AB\tunknown\t/CN=attic.lab\n';
const config = `[ca]\ndefault_ca=a\n[a]
database=${put('index', revoked)}
crlnumber=${put('number', '05\n')}
default_md=default\ndefault_crl_days=7\ncrl_extensions=e\n[e]\nauthorityKeyIdentifier=keyid\n`;
const list = ['ca', '-gencrl', '-config', put('ca.conf', config)];
await run('openssl', [
  ...list,
  '-cert',
  at('ca.pem'),
  '-keyfile',
  at('key.pem'),
  '-out',
  at('crl.pem'),
]);
await run('openssl', ['crl', '-in', at('crl.pem'), ...der, at('crl.der')]);
x509('revocation list', 'crl.der');

// -- JWS

await run('npm', ['install', '--silent', '--prefix', home, 'jose@6']);
const program = `import { readFileSync } from 'node:fs';
import { importPKCS8, SignJWT } from 'jose';
const key = await importPKCS8(readFileSync('key.pem', 'utf8'), 'Ed25519');
const token = new SignJWT({ scope: 'push' }).setProtectedHeader({ alg: 'Ed25519', kid: 'lab' });
token.setIssuer('https://lab').setAudience('ci').setIssuedAt().setExpirationTime('10 min');
console.log(await token.sign(key));`;
const [head, payload, third = ''] = `${await run('node', [put('token.mjs', program)])}`.split('.');
add('token', Buffer.from(`${head}.${payload}`), Buffer.from(third, 'base64url'));

// -- minisign

await run('minisign', ['-GW', '-p', at('mini.pub'), '-s', at('mini.key')]);
await run('minisign', ['-S', '-s', at('mini.key'), '-m', at('file.txt'), '-t', 'file:file.txt']);
const lines = (file: string): string[] => `${readFileSync(at(file))}`.split('\n');
const decoded = (line: string | undefined): Buffer => Buffer.from(line ?? '', 'base64');
const miniKey = hex(decoded(lines('mini.pub')[1]).subarray(10));
const [, first, comment = '', global] = lines('file.txt.minisig');
const fileSignature = decoded(first).subarray(10);
const file = readFileSync(at('file.txt'));
const blake = createHash('blake2b512').update(file).digest();
const both = Buffer.concat([fileSignature, Buffer.from(comment.replace('trusted comment: ', ''))]);
for (const [name, message, signature] of [
  ['file signed by minisign', blake, fileSignature],
  ['comment of minisign', both, decoded(global)],
] as const) {
  const shown = { message: hex(message), shown: hex(file) };
  vectors.push({ name, ...shown, groupKey: miniKey, signature: hex(signature) });
}

// -- OpenPGP: the preimage is rebuilt from the fields of the signature packet

const gnupg = [
  '--homedir',
  home,
  '--batch',
  '--digest-algo',
  'SHA512',
  '--cert-digest-algo',
  'SHA512',
];
const gpg = (...args: readonly string[]) => run('gpg', [...gnupg, '--passphrase', '', ...args]);
await gpg('--quick-gen-key', 'Lab <lab@lab>', 'ed25519', 'sign', 'never');

/** Splits a file into packets. */
function packets(bytes: Buffer): { tag: number; body: Buffer }[] {
  const found: { tag: number; body: Buffer }[] = [];
  for (let from = 0; from < bytes.length;) {
    const tag = ((bytes[from] ?? 0) >> 2) & 0xf;
    const isLong = ((bytes[from] ?? 0) & 3) === 1;
    const start = from + (isLong ? 3 : 2);
    const size = isLong ? bytes.readUInt16BE(from + 1) : (bytes[from + 1] ?? 0);
    found.push({ tag, body: bytes.subarray(start, start + size) });
    from = start + size;
  }
  return found;
}

const [key, id, selfSignature] = packets(await gpg('--export'));

function openPgp(name: string, content: Uint8Array, signature: Buffer): void {
  const hashed = signature.subarray(0, 6 + signature.readUInt16BE(4));
  const trailer = new SshWriter().u8(4).u8(0xff).u32(hashed.length).bytes();
  const shown = Buffer.concat([content, hashed, trailer]);
  // R and S are MPIs, which drop leading zeros.
  const numbers = signature.subarray(hashed.length + 2 + signature.readUInt16BE(hashed.length) + 2);
  const size = (numbers.readUInt16BE() + 7) >> 3;
  const [r, s] = [numbers.subarray(2, 2 + size), numbers.subarray(4 + size)];
  const full = Buffer.concat([Buffer.alloc(32 - r.length), r, Buffer.alloc(32 - s.length), s]);
  const message = createHash('sha512').update(shown).digest();
  const pgpKey = hex((key?.body ?? Buffer.alloc(0)).subarray(-32));
  const more = { message: hex(message), shown: hex(shown) };
  vectors.push({ name, ...more, groupKey: pgpKey, signature: hex(full) });
}

await gpg('--detach-sign', '-o', at('file.sig'), at('file.txt'));
openPgp('file signed by gpg', file, packets(readFileSync(at('file.sig')))[0]?.body ?? file);
await gpg('--detach-sign', '--textmode', '-o', at('text.sig'), at('file.txt'));
const text = Buffer.from(`${file}`.replaceAll('\n', '\r\n'));
openPgp('text signed by gpg', text, packets(readFileSync(at('text.sig')))[0]?.body ?? file);
const userId = new SshWriter()
  .raw(Uint8Array.of(0x99, 0, key?.body.length ?? 0))
  .raw(key?.body ?? '')
  .u8(0xb4)
  .string(id?.body ?? '');
openPgp('own user id', userId.bytes(), selfSignature?.body ?? file);
await run('gpgconf', ['--homedir', home, '--kill', 'all']);

rmSync(home, { recursive: true });
process.stdout.write(`${JSON.stringify(vectors, null, 1)}\n`);
