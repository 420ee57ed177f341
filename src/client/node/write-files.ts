/**
 * The Node.js storage for the outbox, the client's queue of undelivered writes. A write that a
 * daemon has rejected stays in the outbox as a dead letter. The writes are kept in a directory that
 * several programs can share:
 *
 * | file           | content                                                          |
 * | -------------- | ---------------------------------------------------------------- |
 * | `<id>.write`   | a JSON header line, then the write's content; immutable          |
 * | `<id>.refused` | the error that made the write a dead letter                      |
 * | `<id>.base`    | `ifVersion` and `ifPin`, which override those in the header      |
 * | `lock`         | the process id of the delivering program; touched every 5 s      |
 * @module
 */
import {
  link,
  open,
  readdir,
  readFile,
  rename,
  stat,
  unlink,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { BzzzError, type ErrorShape, systemCode } from '../../base/errors.ts';
import { makeDirs } from '../../base/make-dirs-shell.ts';
import type { Base, QueuedWrite } from '../outbox-policy.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';

const TOUCH_MS = 5_000;
const STALE_MS = 15_000;
const NEWLINE = 10;

const SET_OUTBOX = 'set the `outbox` option or XDG_STATE_HOME to a writable directory';
/** Error codes that mean this user cannot access the path. */
const UNREACHABLE: readonly string[] = ['EACCES', 'EPERM', 'ENOTDIR', 'ELOOP'];

/**
 * The outbox of a user without a home directory. It is empty and rejects writes, because a write
 * that is reported as queued must outlive the program.
 */
export const noOutbox = (): WriteStore => ({
  ...memoryWrites(),
  async add() {
    throw new BzzzError(
      'DISK_FAILED',
      'cannot queue the write: no outbox directory is configured',
      {
        why: 'this user has no home directory',
        hint: SET_OUTBOX,
      },
    );
  },
});

/** Every method throws DISK_FAILED if the file system fails. */
export class WriteFiles implements WriteStore {
  readonly #dir: string;
  readonly #isDefault: boolean;
  /** Headers are immutable, so each file is read only once. */
  readonly #headers = new Map<string, QueuedWrite>();

  /**
   * @param dir is created with mode 0700 at the first write.
   * @param options.isDefault whether `dir` is the default location. An inaccessible default counts
   * as empty, so that a program that queues nothing needs no home directory.
   */
  constructor(dir: string, { isDefault = false } = {}) {
    this.#dir = dir;
    this.#isDefault = isDefault;
  }

  async list(): Promise<readonly QueuedWrite[]> {
    const listing = readdir(this.#dir).catch((thrown: unknown) => {
      if (this.#isDefault && UNREACHABLE.includes(systemCode(thrown))) return [];
      throw thrown;
    });
    const names = new Set(await ifExists(listing, []));
    const ids = [...names]
      .filter((name) => name.endsWith('.write'))
      .map((name) => name.slice(0, -6));
    for (const id of this.#headers.keys()) if (!names.has(`${id}.write`)) this.#headers.delete(id);
    const writes: QueuedWrite[] = [];
    for (const id of ids.sort()) {
      const refused = names.has(`${id}.refused`)
        ? await this.#json<ErrorShape>(`${id}.refused`)
        : null;
      const base = names.has(`${id}.base`) ? await this.#json<Base>(`${id}.base`) : null;
      const header = this.#headers.get(id) ?? (await this.#read(id))?.header;
      if (header === undefined) continue;
      const rebased = base && { ...base, ifPin: base.ifPin };
      writes.push({ ...header, ...rebased, refused: header.refused ?? refused });
    }
    return writes;
  }

  async content(id: string): Promise<Uint8Array | undefined> {
    return (await this.#read(id))?.content;
  }

  async add(write: QueuedWrite, content: Uint8Array): Promise<void> {
    await makeDirs(this.#dir, 0o700).catch((cause: unknown) => this.#refuse(cause));
    const header = Buffer.from(`${JSON.stringify(write)}\n`);
    await this.#put(`${write.id}.write`, Buffer.concat([header, content]));
    this.#headers.set(write.id, write);
  }

  async mark(id: string, refused: ErrorShape | null): Promise<void> {
    if (refused === null) await ifExists(unlink(join(this.#dir, `${id}.refused`)), undefined);
    else await this.#put(`${id}.refused`, Buffer.from(JSON.stringify(refused)));
  }

  rebase(id: string, base: Base): Promise<void> {
    return this.#put(`${id}.base`, Buffer.from(JSON.stringify(base)));
  }

  async remove(id: string): Promise<void> {
    for (const kind of ['write', 'refused', 'base'])
      await ifExists(unlink(join(this.#dir, `${id}.${kind}`)), undefined);
    this.#headers.delete(id);
  }

  async exclusively(work: () => Promise<void>): Promise<boolean> {
    const path = join(this.#dir, 'lock');
    if (!(await this.#lock(path).catch((cause: unknown) => this.#refuse(cause)))) return false;
    const touch = async (): Promise<void> => {
      // If this fails, another program may take over the lock. That is harmless, because writes are
      // idempotent.
      await utimes(path, new Date(), new Date()).catch(() => undefined);
    };
    const timer = setInterval(() => void touch(), TOUCH_MS).unref();
    try {
      await work();
      return true;
    } finally {
      clearInterval(timer);
      await ifExists(unlink(path), undefined);
    }
  }

  /** Writes a file atomically and durably: write, fsync, rename, and fsync the directory. */
  async #put(name: string, content: Uint8Array): Promise<void> {
    const path = join(this.#dir, name);
    const part = `${path}.part`;
    try {
      const file = await open(part, 'w', 0o600);
      try {
        await file.writeFile(content);
        await file.sync();
      } finally {
        await file.close();
      }
      await rename(part, path);
      const dir = await open(this.#dir);
      await dir.sync().finally(() => dir.close());
    } catch (cause) {
      // Ignore cleanup errors and report the original one.
      await unlink(part).catch(() => undefined);
      this.#refuse(cause);
    }
  }

  #refuse(cause: unknown): never {
    const message = `cannot queue the write in outbox ${this.#dir}`;
    throw new BzzzError('DISK_FAILED', message, { hint: SET_OUTBOX, cause });
  }

  async #read(id: string): Promise<{ header: QueuedWrite; content: Uint8Array } | undefined> {
    const bytes = await ifExists(readFile(join(this.#dir, `${id}.write`)), undefined);
    if (bytes === undefined) return undefined;
    const end = bytes.indexOf(NEWLINE);
    const header = headerOf(id, bytes.subarray(0, end).toString());
    this.#headers.set(id, header);
    return { header, content: new Uint8Array(bytes.subarray(end + 1)) };
  }

  async #json<T>(name: string): Promise<T | null> {
    const text = await ifExists(readFile(join(this.#dir, name), 'utf8'), undefined);
    return text === undefined ? null : (JSON.parse(text) as T);
  }

  /** @returns false if another live program holds the lock. */
  async #lock(path: string): Promise<boolean> {
    const own = `${path}.${process.pid}.${crypto.randomUUID().slice(0, 8)}`;
    await writeFile(own, String(process.pid), { mode: 0o600 });
    try {
      for (let tries = 0; tries < 2; tries++) {
        const code = await link(own, path).then(() => undefined, systemCode);
        if (code === undefined) return true;
        if (code !== 'EEXIST' || !(await isStale(path))) return false;
        await ifExists(unlink(path), undefined);
      }
      return false;
    } finally {
      await unlink(own);
    }
  }
}

/** Whether the lock's holder exited without releasing it. */
async function isStale(path: string): Promise<boolean> {
  const found = await ifExists(stat(path), undefined);
  if (found === undefined || Date.now() - found.mtimeMs > STALE_MS) return true;
  const pid = Number(await ifExists(readFile(path, 'utf8'), '0'));
  try {
    if (pid > 0) process.kill(pid, 0);
    return false;
  } catch (thrown) {
    return systemCode(thrown) === 'ESRCH';
  }
}

/** Parses a write's header. A corrupt header turns the write into a dead letter. */
function headerOf(id: string, text: string): QueuedWrite {
  try {
    return JSON.parse(text) as QueuedWrite;
  } catch {
    const refused = {
      code: 'STORE_CORRUPT',
      message: `outbox file ${id}.write is corrupt`,
    } as const;
    const bare = { action: 'put', address: '', request: '', size: 0, time: '', hosts: [] } as const;
    return { id, ...bare, refused };
  }
}

/** Returns the result of a file operation, or `fallback` if the file does not exist. */
async function ifExists<T>(work: Promise<T>, fallback: T): Promise<T> {
  try {
    return await work;
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return fallback;
    throw new BzzzError('DISK_FAILED', 'cannot access the outbox', {
      hint: SET_OUTBOX,
      cause: thrown,
    });
  }
}
