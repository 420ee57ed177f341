/**
 * The state that the programs of one login share: its login key, its known hosts, and a token for
 * each host. Every entry is a private file that is replaced atomically, so parallel commands never
 * lose each other's updates. It is only a cache: if the directory cannot be written, the entries
 * stay in memory.
 * @module
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemCode } from '../../base/errors.ts';
import { stateFolder } from '../../base/home-shell.ts';
import { makeDirs } from '../../base/make-dirs-shell.ts';

const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The holder of the lock touches it this often, and loses it after missing five turns. */
const HEARTBEAT_MS = 1_000;
/** The longest wait for another command, whose passphrase prompt may be unattended. */
const LOCK_WAIT_MS = 30_000;

const derive = (purpose: string, text: string): Buffer =>
  createHash('sha256').update(`bzzz/login/${purpose}/1 ${text}`).digest();

/** Returns a name that does not reveal the text. */
export const idOf = (text: string): string => derive('id', text).toString('hex', 0, 16);

export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined; // The parser's message would quote secrets.
  }
}

/** Atomically replaces a file with one of mode 0600. @throws the system's error. */
export function writePrivate(path: string, content: string | Uint8Array): void {
  const temporary = `${path}.${randomBytes(8).toString('hex')}`;
  try {
    writeFileSync(temporary, content, { mode: 0o600, flag: 'wx' });
    renameSync(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
}

export class LoginStore {
  readonly #dir: string | undefined;
  readonly #key: Buffer | undefined;
  /** The entries that could not be written. */
  readonly #unsaved = new Map<string, unknown>();

  /**
   * @param dir is never created for a saved login, so a running program cannot undo a logout.
   * @param key encrypts the entries of a login file.
   */
  constructor(dir?: string, key?: Buffer) {
    this.#dir = dir;
    this.#key = key;
  }

  /** The login file may come from a pipe or a variable, so its cache is useless without it. */
  static forLoginFile(env: NodeJS.ProcessEnv, text: string): LoginStore {
    const state = stateFolder(env);
    return new LoginStore(state && join(state, 'login-files', idOf(text)), derive('cache', text));
  }

  /** The caller validates the value. */
  get(name: string): unknown {
    if (this.#dir === undefined || this.#unsaved.has(name)) return this.#unsaved.get(name);
    try {
      return parseJson(this.#decrypt(name, readFileSync(join(this.#dir, name))).toString());
    } catch {
      return undefined; // A missing or damaged entry is obtained again.
    }
  }

  /** The names of all entries. */
  names(): ReadonlySet<string> {
    const unsaved = [...this.#unsaved.keys()];
    try {
      return new Set(this.#dir === undefined ? unsaved : [...unsaved, ...readdirSync(this.#dir)]);
    } catch {
      return new Set(unsaved); // As in `get`, an unreadable entry counts as missing.
    }
  }

  async set(name: string, value: unknown): Promise<void> {
    this.#unsaved.set(name, value);
    if (this.#dir === undefined) return;
    try {
      if (this.#key !== undefined) await makeDirs(this.#dir, 0o700);
      if (this.#unsaved.get(name) !== value) return;
      writePrivate(join(this.#dir, name), this.#encrypt(name, JSON.stringify(value)));
      this.#unsaved.delete(name);
    } catch {
      // The file system is read-only or full, so the entry stays in memory.
    }
  }

  /** Writes the entries of a store that has no directory. @throws the system's error. */
  copyTo(dir: string): void {
    for (const [name, value] of this.#unsaved) writePrivate(join(dir, name), JSON.stringify(value));
  }

  /**
   * An advisory lock with a lease, so that parallel commands ask for one passphrase or touch. It is
   * not needed for correctness, so `work` also runs if the lock cannot be taken.
   */
  async exclusively<T>(work: () => Promise<T>): Promise<T> {
    if (this.#dir === undefined) return work();
    const lock = join(this.#dir, 'lock');
    const end = performance.now() + LOCK_WAIT_MS;
    for (let failure = touch(lock, 'wx'); failure !== undefined; failure = touch(lock, 'wx')) {
      if (failure !== 'EEXIST' || performance.now() > end) return work();
      const touched = statSync(lock, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
      if (Math.abs(Date.now() - touched) > 5 * HEARTBEAT_MS) {
        if (touch(lock, 'w') === undefined) break;
        return work();
      }
      await sleep(50);
    }
    const heartbeat = setInterval(() => touch(lock, 'w'), HEARTBEAT_MS);
    try {
      return await work();
    } finally {
      clearInterval(heartbeat);
      rmSync(lock, { force: true });
    }
  }

  #encrypt(name: string, text: string): string | Buffer {
    if (this.#key === undefined) return text;
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, this.#key, nonce).setAAD(Buffer.from(name));
    return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
  }

  #decrypt(name: string, bytes: Buffer): Buffer {
    if (this.#key === undefined) return bytes;
    const nonce = bytes.subarray(0, NONCE_BYTES);
    const cipher = createDecipheriv(CIPHER, this.#key, nonce, { authTagLength: TAG_BYTES });
    cipher.setAAD(Buffer.from(name)).setAuthTag(bytes.subarray(-TAG_BYTES));
    return Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
  }
}

/** @returns the system's error code, if it fails. */
function touch(path: string, flag: 'w' | 'wx'): string | undefined {
  try {
    return void writeFileSync(path, '', { flag, mode: 0o600 });
  } catch (thrown) {
    return systemCode(thrown);
  }
}
