/** Wrappers for the standard tools that verify signature files. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Runs a program in `dir`. Returns its output if it fails. */
export function failureOf(
  dir: string,
  [program = '', ...args]: readonly string[],
  input = '',
): string {
  const env = { ...process.env, HOME: dir, GNUPGHOME: dir };
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd: dir, env, input });
  return status === 0 ? '' : `${program} ended with ${status ?? error}: ${stderr}${stdout}`;
}

function runOrThrow(dir: string, ...commands: readonly (readonly string[])[]): void {
  for (const command of commands) {
    const failure = failureOf(dir, command);
    if (failure !== '') throw new Error(failure);
  }
}

/** Paths are relative to the tool's working directory. */
export interface Signed {
  readonly key: string;
  readonly file: string;
  readonly signature: string;
}

export interface SigningTool {
  readonly program: string;
  /** The values of `sign --format` and `key export --format` for this tool. */
  readonly format: string;
  readonly keyFormat: string;
  /** The suffix that `sign` appends to the file name. */
  readonly suffix: string;
  /** Returns '' if the tool accepts the signature, and its error otherwise. */
  readonly refusal: (dir: string, signed: Signed) => string;
  /** Generates a key with the tool in `dir` and signs the file with it. */
  readonly sign: (dir: string, file: string) => Signed;
}

const SSH: SigningTool = {
  program: 'ssh-keygen',
  format: 'ssh',
  keyFormat: 'ssh',
  suffix: '.sig',
  refusal(dir, { key, file, signature }) {
    const line = readFileSync(join(dir, key), 'utf8');
    writeFileSync(join(dir, 'signers'), `release namespaces="file" ${line}`);
    const args = ['-f', 'signers', '-I', 'release', '-n', 'file', '-s', signature];
    const input = readFileSync(join(dir, file), 'latin1');
    return failureOf(dir, ['ssh-keygen', '-Y', 'verify', ...args], input);
  },
  sign(dir, file) {
    runOrThrow(dir, ['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', 'own-ssh']);
    runOrThrow(dir, ['ssh-keygen', '-q', '-Y', 'sign', '-n', 'file', '-f', 'own-ssh', file]);
    renameSync(join(dir, `${file}.sig`), join(dir, 'own-ssh.sig'));
    return { key: 'own-ssh.pub', file, signature: 'own-ssh.sig' };
  },
};

const MINISIGN: SigningTool = {
  program: 'minisign',
  format: 'minisign',
  keyFormat: 'minisign',
  suffix: '.minisig',
  refusal: (dir, { key, file, signature }) =>
    failureOf(dir, ['minisign', '-V', '-p', key, '-x', signature, '-m', file]),
  sign(dir, file) {
    const [key, signature] = ['own-minisign.pub', 'own-minisign.sig'];
    runOrThrow(dir, ['minisign', '-G', '-W', '-p', key, '-s', 'own-minisign']);
    runOrThrow(dir, ['minisign', '-S', '-s', 'own-minisign', '-m', file, '-x', signature]);
    return { key, file, signature };
  },
};

const SIGNIFY: SigningTool = {
  program: 'signify-openbsd',
  format: 'signify',
  keyFormat: 'signify',
  suffix: '.sig',
  refusal: (dir, { key, file, signature }) =>
    failureOf(dir, ['signify-openbsd', '-V', '-p', key, '-x', signature, '-m', file]),
  sign(dir, file) {
    const [key, signature] = ['own-signify.pub', 'own-signify.sig'];
    runOrThrow(dir, ['signify-openbsd', '-G', '-n', '-p', key, '-s', 'own-signify.sec']);
    runOrThrow(dir, [
      'signify-openbsd',
      '-S',
      '-s',
      'own-signify.sec',
      '-m',
      file,
      '-x',
      signature,
    ]);
    return { key, file, signature };
  },
};

const OPENSSL: SigningTool = {
  program: 'openssl',
  format: 'raw',
  keyFormat: 'pem',
  suffix: '.raw',
  refusal: (dir, { key, file, signature }) =>
    failureOf(dir, [
      ...['openssl', 'pkeyutl', '-verify', '-rawin', '-pubin', '-inkey', key],
      ...['-in', file, '-sigfile', signature],
    ]),
  sign(dir, file) {
    const [key, signature] = ['own-openssl.pem', 'own-openssl.sig'];
    runOrThrow(
      dir,
      ['openssl', 'genpkey', '-algorithm', 'ed25519', '-out', 'own-openssl'],
      ['openssl', 'pkey', '-in', 'own-openssl', '-pubout', '-out', key],
      [
        ...['openssl', 'pkeyutl', '-sign', '-rawin', '-inkey', 'own-openssl'],
        ...['-in', file, '-out', signature],
      ],
    );
    return { key, file, signature };
  },
};

/** Signs with a new key and keyring in `dir`. gpg requires that folder to be private. */
function signWithGpg(dir: string, file: string, ...how: readonly string[]): Signed {
  const [key, signature] = ['own-gpg.asc', 'own-gpg.sig'];
  const batch = ['gpg', '--batch', '--yes', '--homedir', dir, '--passphrase', ''];
  if (failureOf(dir, [...batch, '--list-secret-keys', 'me@lab']) !== '') {
    runOrThrow(dir, [...batch, '--quick-gen-key', 'me@lab', 'ed25519', 'sign']);
  }
  runOrThrow(
    dir,
    [...batch, '--armor', '--output', key, '--export', 'me@lab'],
    [...batch, '--output', signature, ...how, file],
  );
  return { key, file, signature };
}

const OPENPGP = { format: 'openpgp', keyFormat: 'openpgp', suffix: '.asc' };

const GPG: SigningTool = {
  ...OPENPGP,
  program: 'gpg',
  refusal(dir, { key, file, signature }) {
    const ring = mkdtempSync(join(dir, 'ring-'));
    const gpg = ['gpg', '--batch', '--homedir', ring];
    return (
      failureOf(dir, [...gpg, '--import', key]) ||
      failureOf(dir, [...gpg, '--verify', signature, file])
    );
  },
  sign: (dir, file) => signWithGpg(dir, file, '--detach-sign'),
};

const GPGV: SigningTool = {
  ...OPENPGP,
  program: 'gpgv',
  refusal(dir, { key, file, signature }) {
    const ring = join(dir, 'ring.gpg');
    rmSync(ring, { force: true });
    const dearmour = ['gpg', '--batch', '--homedir', dir, '--output', ring, '--dearmor', key];
    return failureOf(dir, dearmour) || failureOf(dir, ['gpgv', '--keyring', ring, signature, file]);
  },
  sign: (dir, file) => signWithGpg(dir, file, '--textmode', '--armor', '--detach-sign'),
};

const SQV: SigningTool = {
  ...OPENPGP,
  program: 'sqv',
  refusal: (dir, { key, file, signature }) =>
    failureOf(dir, ['sqv', '--keyring', key, signature, file]),
  sign: (dir, file) => signWithGpg(dir, file, '--digest-algo', 'SHA256', '--detach-sign'),
};

export const SIGNING_TOOLS: readonly SigningTool[] = [
  ...[OPENSSL, SSH, MINISIGN, SIGNIFY, GPG, GPGV, SQV],
];

/** Whether a program is missing. If so, prints which tests are skipped. */
export function isMissing(program: string): boolean {
  const { error } = spawnSync(program, ['--version']);
  const missing = error !== undefined;
  if (missing) console.log(`skipped: there is no ${program} on this machine`);
  return missing;
}
