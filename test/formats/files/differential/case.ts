/**
 * The test case type of the differential test, and wrappers that run the reference tools on a case.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export type Content = string | Uint8Array;

export interface Files {
  readonly key: Content;
  readonly signature: Content;
  /** Null if the signature file contains the message. Defaults to {@link MESSAGE}. */
  readonly file?: Content | null;
  readonly namespace?: string;
}

/** In order: exit code 0, exit code 1, NOT_SUPPORTED and BAD_USAGE (both exit code 2). */
export type Outcome = 'valid' | 'invalid' | 'unsupported' | 'unreadable';

export interface Case extends Files {
  readonly name: string;
  /** Absent in random cases. */
  readonly expected?: Outcome;
  /** Must match the output of bzzz. */
  readonly output?: RegExp;
  /** The files to give the reference tools instead, if they cannot read the mangled ones. */
  readonly original?: Partial<Files>;
}

export const MESSAGE = 'release 1.2\nsecond line\n';

export const concat = (...parts: readonly Content[]): Buffer =>
  Buffer.concat(parts.map((part) => Buffer.from(part)));

/** A temporary directory that serves as the tools' working directory and home directory. */
export class ToolDir {
  readonly dir: string;

  constructor(parent: string) {
    this.dir = mkdtempSync(join(parent, 'w'));
    this.write('file', MESSAGE);
  }

  write(name: string, content: Content): string {
    writeFileSync(join(this.dir, name), content);
    return join(this.dir, name);
  }

  read(name: string): string {
    return readFileSync(join(this.dir, name), 'utf8');
  }

  run([program = '', ...args]: readonly string[], input: Content = '') {
    const env = { ...process.env, HOME: this.dir, GNUPGHOME: this.dir, LC_ALL: 'C' };
    return spawnSync(program, args, { cwd: this.dir, env, input });
  }

  /** @returns the standard output. @throws if the command fails. */
  runOrThrow(command: readonly string[], input?: Content): Buffer {
    const { status, stdout, stderr } = this.run(command, input);
    if (status !== 0) throw new Error(`${command.join(' ')} exited with ${status}: ${stderr}`);
    return stdout;
  }

  /** Writes the files of a case as `key`, `signature` and `message`. */
  writeCase({ key, signature, file }: Files): void {
    this.write('key', key);
    this.write('signature', signature);
    this.write('message', file ?? MESSAGE);
  }
}

/** Reports whether each tool accepts the files, which `writeCase` has written. */
export type Reference = (dir: ToolDir, files: Files) => Readonly<Record<string, boolean>>;

export const openPgpTools: Reference = (dir, { key, file }) => {
  const isArmoured = Buffer.from(key).includes('-----BEGIN');
  const ring = dir.write('ring', isArmoured ? dir.run(['gpg', '--dearmor'], key).stdout : key);
  const paths = file === null ? ['signature'] : ['signature', 'message'];
  const { status, stdout } = dir.run(['gpgv', '--status-fd', '1', '--keyring', ring, ...paths]);
  // gpgv exits with 2 if it lacks the key for any signature. Like apt, accept the file if another
  // signature is good.
  const output = stdout.toString();
  const lacksOnlyKeys =
    /NO_PUBKEY/.test(output) && /VALIDSIG/.test(output) && !/BADSIG/.test(output);
  const gpgv = status === 0 || lacksOnlyKeys;
  // sqv 1.1 reads only detached signatures.
  if (file === null) return { gpgv };
  return { gpgv, sqv: dir.run(['sqv', '--keyring', 'key', ...paths]).status === 0 };
};

export const minisignTool: Reference = (dir) => ({
  minisign:
    dir.run(['minisign', '-V', '-p', 'key', '-x', 'signature', '-m', 'message']).status === 0,
});

export const signifyTool: Reference = (dir, { file }) => {
  const args = ['-p', 'key', '-x', 'signature', '-m', 'message', ...(file === null ? ['-e'] : [])];
  return { signify: dir.run(['signify-openbsd', '-V', ...args]).status === 0 };
};

/** Adds the principal `ada`, which all cases use, to a key line that has none. */
export const sshTool: Reference = (dir, { key, file, namespace = 'file' }) => {
  dir.write(
    'signers',
    Buffer.from(key)
      .toString()
      .replace(/^(?=ssh-|ecdsa-)/gm, 'ada '),
  );
  const args = ['-f', 'signers', '-I', 'ada', '-n', namespace, '-s', 'signature'];
  return { ssh: dir.run(['ssh-keygen', '-Y', 'verify', ...args], file ?? MESSAGE).status === 0 };
};
