/**
 * The writer of users' files. Under the file's lock, it writes a temporary file, gives it the old
 * file's owner, mode, ACL and extended attributes, syncs it, and renames it over the target of any
 * symbolic links.
 *
 * Where a rename would lose something or is impossible, the file is overwritten in place: it is a
 * mount point, is in a read-only directory, or has attributes that this user cannot set. A full disk
 * then still leaves the old content, but a crash can leave a mixture. A file with hard links is
 * refused. Devices, pipes and descriptors such as `/dev/stdout` are written directly.
 *
 * The temporary file of a secret has no name until it is complete (O_TMPFILE), so that a crash
 * leaves no part of it behind.
 * @module
 */

import { createHash, randomBytes } from 'node:crypto';
import { constants, rmSync, type Stats, write } from 'node:fs';
import {
  type FileHandle,
  lstat,
  open,
  readFile,
  readlink,
  realpath,
  rename,
  stat,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { equalBytes } from '../base/bytes.ts';
import { BzzzError, systemCode } from '../base/errors.ts';
import type { Cancel } from '../base/ports.ts';
import { ignoreMissing, syncDir } from './atomic-write.ts';
import { type LockedFile, type LockOptions, lockFile, TOOL_OPTIONS } from './file-lock.ts';
import { Program } from './program.ts';
import { renameWithoutReplacing } from './rename-without-replacing.ts';

type Write = (part: Uint8Array) => Promise<void>;
type Approve = (temporary: string) => Promise<boolean>;

/** Bytes, parts, or a function that writes the parts. */
export type Content =
  | Uint8Array
  | AsyncIterable<Uint8Array>
  | readonly Uint8Array[]
  | ((write: Write) => Promise<void>);

export interface FileOptions extends LockOptions {
  /**
   * The mode of a new file. With 0o600, another user's file in a shared directory counts as new.
   * @default 0o644, because a web server or apt must often read it
   */
  readonly mode?: number | undefined;
  /** Whether the umask restricts `mode`. */
  readonly umask?: boolean | undefined;
  /**
   * A new file gets mode 0600. So does an existing one that is open to all users, or that another
   * user has put into a shared directory. Access that was granted to a group or by an ACL stays.
   */
  readonly secret?: boolean | undefined;
  /** Fail with EEXIST instead of replacing a file, or of following a link to a missing one. */
  readonly create?: boolean | undefined;
  /**
   * Also replace a file that this user cannot write, if its directory allows it, and one with hard
   * links, whose other names keep the old content.
   */
  readonly force?: boolean | undefined;
  /**
   * The file is part of a copied tree. A new file is not locked, which saves a process for each
   * one. A secret still needs ln(1). A file with hard links is replaced, so that nothing outside the
   * tree changes.
   */
  readonly inTree?: boolean | undefined;
  /** Registers the removal of temporary files, for a process that may end without unwinding. */
  readonly onExit?: ((cleanUp: () => void) => Cancel) | undefined;
  /** Called if the system or the file system has no locks. */
  readonly onUnlocked?: (() => void) | undefined;
}

/** Errors of a directory or mount point that does not allow a new file or a rename. */
const NO_RENAME: readonly string[] = ['EACCES', 'EPERM', 'EROFS', 'EBUSY', 'EXDEV'];
/** Node lacks this flag of Linux. Elsewhere, opening a directory for writing fails. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;
const CHUNK_BYTES = 1 << 20;
/** An overwrite keeps this much of the old content in memory, to restore it after a failure. */
const UNDO_BYTES = 64 << 20;
/** A longer name leaves no room for a suffix on some file systems. */
const LONG_NAME_BYTES = 120;
/** The mode bits of a directory such as /tmp: sticky, and writable by the group or by all users. */
const SHARED = { group: 0o1020, all: 0o1002 } as const;

/**
 * Replaces a file's content, or creates the file.
 * @throws file system errors; any error of `content`.
 */
export async function replaceFile(
  path: string,
  content: Content,
  options: FileOptions = {},
): Promise<void> {
  await using file = await UserFile.lock(path, options);
  await file.write(content);
}

/** A locked file, which need not exist yet. Disposing of it releases the lock. */
export class UserFile implements AsyncDisposable {
  readonly #path: string;
  readonly #options: FileOptions;
  readonly #temporaries = new Set<string>();
  readonly #cancelOnExit: Cancel | undefined;
  #target: Target | undefined;
  #lock: LockedFile | undefined;
  /** The same as `#lock`, if the file exists. */
  #old: LockedFile | undefined;
  #seen: { readonly bytes: Uint8Array | undefined } | undefined;

  private constructor(path: string, options: FileOptions) {
    this.#path = path;
    this.#options = options;
    this.#cancelOnExit = options.onExit?.(() => this.#removeTemporaries());
  }

  /**
   * Waits for the lock. Locking a file again before releasing it is a deadlock.
   * @throws CONFLICT if the file has hard links; file system errors, also if it is not writable; the
   * signal's reason.
   */
  static async lock(path: string, options: FileOptions = {}): Promise<UserFile> {
    const file = new UserFile(path, options);
    try {
      while (!(await file.#acquire())) await file.#release();
      if (file.#lock?.isLocked === false) options.onUnlocked?.();
      if (file.#old?.readOnly !== undefined && !options.force) throw file.#old.readOnly;
      if (file.#old !== undefined && !options.force && !options.inTree)
        requireNoHardLinks(path, await file.#old.file.stat());
      return file;
    } catch (thrown) {
      await file[Symbol.asyncDispose]();
      throw thrown;
    }
  }

  /** Returns undefined if there is no file, or if it is a device or pipe. */
  async read(): Promise<Uint8Array | undefined> {
    const target = this.#target;
    const bytes =
      target?.kind === 'file' ? await readFile(target.path).catch(ignoreMissing) : undefined;
    this.#seen = { bytes };
    return bytes;
  }

  /**
   * Replaces the content. Call it at most once.
   * @param approve runs when all of `content` is in the temporary file. If it returns false, the
   * file stays as it was.
   * @throws CONFLICT if a program that ignores the lock has changed the file since `read`;
   * file system errors; any error of `content` or `approve`.
   */
  write(content: Content, approve?: Approve): Promise<void> {
    return this.#write(content, this.#options.secret === true && approve === undefined, approve);
  }

  async #write(content: Content, hides: boolean, approve?: Approve): Promise<void> {
    const target = this.#target;
    if (target?.kind === 'descriptor') return pour(content, target.fd);
    if (target?.kind !== 'file') {
      await using special = await open(this.#path, 'w');
      return await pour(content, special.fd);
    }
    const { path } = target;
    const old = this.#old;
    const before = await old?.file.stat();
    const isExposed = before !== undefined && (await wouldExpose(path, before, this.#options));
    const overwrite = async (source: Source, refused?: unknown): Promise<void> => {
      if (old === undefined || old.readOnly !== undefined) throw refused;
      if (isExposed) await old.file.chmod(0o600);
      await overwriteInPlace(old.file, source);
    };

    let refused: unknown;
    let staged = await this.#createTemporary(path, hides).catch((thrown: unknown) => {
      if (old === undefined || !NO_RENAME.includes(systemCode(thrown))) throw thrown;
      refused = thrown;
    });
    if (staged === undefined && content instanceof Uint8Array && approve === undefined) {
      await this.#checkUnchanged();
      return overwrite(memorySource(content), refused);
    }
    staged ??= await this.#createTemporary(join(tmpdir(), 'bzzz'), hides);
    await using file = staged.file;
    await pour(content, file.fd);
    await file.sync();
    if (approve !== undefined && !(await approve(staged.path))) return;
    if (refused === undefined) {
      const isFaithful = old === undefined || isExposed || (await copyAttributes(old.file, file));
      if (isFaithful || old.readOnly !== undefined) {
        if (!isFaithful) await file.chmod((before?.mode ?? 0o600) & 0o777);
        await this.#checkUnchanged();
        const { create } = this.#options;
        // A link never replaces a file, so a new one needs no temporary name.
        if (staged.isHidden && !(await giveName(file, create ? path : staged.path)))
          return await this.#write(file.createReadStream({ start: 0, autoClose: false }), false);
        if (!(staged.isHidden && create)) refused = await tryRename(staged.path, path, create);
        if (refused === undefined) return await syncParent(path);
      }
    }
    await this.#checkUnchanged();
    await overwrite(await fileSource(file), refused);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelOnExit?.();
    await this.#release();
  }

  /** @returns false if the file appeared or disappeared meanwhile. */
  async #acquire(): Promise<boolean> {
    const target = await resolveTarget(this.#path);
    this.#target = target;
    if (target.kind !== 'file') return true;
    if (this.#options.create && (await lstat(this.#path).catch(ignoreMissing)) !== undefined) {
      throw Object.assign(new Error(`${this.#path} already exists`), { code: 'EEXIST' });
    }
    this.#old = this.#options.create
      ? undefined
      : await lockFile(target.path, false, this.#options);
    this.#lock = this.#old;
    if (this.#old !== undefined || this.#options.inTree) return true;
    // A lock file stands in for a file that does not exist yet. One that a killed process has left
    // is unlocked, and is reused.
    const name = createHash('sha256').update(basename(target.path)).digest('hex').slice(0, 12);
    const standIn = join(dirname(target.path), `.bzzz-${name}.lock`);
    this.#lock = await lockFile(standIn, true, this.#options);
    this.#temporaries.add(standIn);
    return (await stat(target.path).catch(ignoreMissing)) === undefined;
  }

  async #release(): Promise<void> {
    // The lock file must be deleted while it is still locked.
    this.#removeTemporaries();
    await this.#lock?.file.close();
    this.#lock = undefined;
    this.#old = undefined;
  }

  #removeTemporaries(): void {
    for (const path of this.#temporaries) {
      try {
        rmSync(path, { force: true });
      } catch {
        // Another user's lock file in a sticky directory must stay. It does no harm.
      }
    }
    this.#temporaries.clear();
  }

  /** @param hides create the file without its name, if the file system can. */
  async #createTemporary(beside: string, hides: boolean) {
    const { secret, umask, mode: given = 0o644 } = this.#options;
    const isPrivate = secret || this.#old !== undefined;
    const mode = isPrivate ? 0o600 : given;
    const isLong = Buffer.byteLength(basename(beside)) > LONG_NAME_BYTES;
    const stem = isLong ? join(dirname(beside), 'bzzz') : beside;
    const path = `${stem}.${randomBytes(6).toString('hex')}.part`;
    // If the directory is the problem, the second attempt reports it.
    const hidden = hides
      ? await open(dirname(path), O_TMPFILE | constants.O_RDWR, mode).catch(() => undefined)
      : undefined;
    const file = hidden ?? (await open(path, 'wx+', mode));
    this.#temporaries.add(path);
    // This undoes the umask, so a failure, as on FAT, never leaves the file more readable.
    if (isPrivate || !umask) await file.chmod(mode).catch(() => {});
    return { file, path, isHidden: hidden !== undefined };
  }

  async #checkUnchanged(): Promise<void> {
    if (this.#seen === undefined) return;
    const { bytes: earlier = new Uint8Array() } = this.#seen;
    if (equalBytes(earlier, (await this.read()) ?? new Uint8Array())) return;
    throw new BzzzError('CONFLICT', `${this.#path} was changed by another program`, {
      why: 'writing the file now would undo that change',
      hint: 'run the command again',
    });
  }
}

type Target =
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'descriptor'; readonly fd: number }
  | { readonly kind: 'special' };

/**
 * Follows symbolic links, including one whose target does not exist yet. The kernel's
 * `fs.protected_symlinks` cannot cover a link that is resolved here, so its rule is repeated.
 * @throws DISK_FAILED for another user's link or pipe in a directory such as /tmp.
 */
async function resolveTarget(path: string): Promise<Target> {
  // This also fails on a loop of links, and on links that the kernel refuses to follow.
  const found = await stat(path).catch(ignoreMissing);
  if (path === '' || path.endsWith('/')) return { kind: 'special' };
  const dir = await realpath(dirname(path));
  if (/^\/proc\/\d+\/fd$/.test(dir)) {
    // Opening a descriptor again would lose its position and append mode, and fails for a socket.
    const isOwn = found !== undefined && dir === (await realpath('/proc/self/fd'));
    return isOwn ? { kind: 'descriptor', fd: Number(basename(path)) } : { kind: 'special' };
  }
  // On macOS, this is a directory of its own, whose entries look like the open files.
  if (dir === '/dev/fd' && found !== undefined)
    return { kind: 'descriptor', fd: Number(basename(path)) };
  const real = join(dir, basename(path));
  const entry = await lstat(real).catch(ignoreMissing);
  if (entry === undefined || entry.isFile()) return { kind: 'file', path: real };
  if (entry.isCharacterDevice() || entry.isBlockDevice()) return { kind: 'special' };
  if (await isForeign(real, entry, [SHARED.all])) {
    throw new BzzzError('DISK_FAILED', `cannot write ${real}: it belongs to another user`, {
      why: 'a link or pipe in a shared directory could redirect the content',
      hint: 'specify another path',
    });
  }
  if (!entry.isSymbolicLink()) return { kind: 'special' };
  const link = await readlink(real);
  // `join` would drop a `..` that follows a link to a directory.
  return resolveTarget(isAbsolute(link) ? link : `${dir}/${link}`);
}

/** Whether a path names a device, a pipe or an open descriptor, where a write cannot be undone. */
export const isWrittenDirectly = async (path: string): Promise<boolean> =>
  (await resolveTarget(path)).kind !== 'file';

/** @throws CONFLICT. */
export function requireNoHardLinks(path: string, { nlink }: Pick<Stats, 'nlink'>): void {
  if (nlink <= 1) return;
  throw new BzzzError('CONFLICT', `cannot replace ${path}: it has other hard links`, {
    why: 'only one of its names could be replaced atomically',
    hint: 'replace the file with a copy, or make the other names symbolic links',
  });
}

/** Whether another user has put an entry into a shared directory that has one of these modes. */
async function isForeign(path: string, { uid }: Stats, modes: readonly number[]): Promise<boolean> {
  const dir = await stat(dirname(path));
  const isShared = modes.some((bits) => (dir.mode & bits) === bits);
  return isShared && uid !== dir.uid && uid !== process.geteuid?.();
}

/** Whether keeping the old file's owner and mode would disclose private content. */
async function wouldExpose(path: string, old: Stats, options: FileOptions): Promise<boolean> {
  const { secret = false, mode } = options;
  if (secret && (old.mode & 0o007) !== 0) return true;
  return (secret || mode === 0o600) && isForeign(path, old, Object.values(SHARED));
}

/**
 * Node has no calls for ACLs and extended attributes, which include SELinux labels, so cp(1) copies
 * them. Returns false if anything could not be copied.
 */
async function copyAttributes(from: FileHandle, to: FileHandle): Promise<boolean> {
  const [{ uid, gid, mode }, own] = await Promise.all([from.stat(), to.stat()]);
  try {
    const descriptors = await realpath('/proc/self/fd');
    const [source, target] = [`${descriptors}/${from.fd}`, `${descriptors}/${to.fd}`];
    // The service's system call filter would kill the daemon if it called chown(2) itself.
    const isOwned =
      (uid === own.uid && gid === own.gid) || (await succeeds('chown', `${uid}:${gid}`, target));
    if (!isOwned) return false;
    if (!(await succeeds('cp', '--attributes-only', '--preserve=mode,xattr', source, target)))
      return false;
    // New content does not inherit the setuid and setgid bits.
    if ((mode & 0o7000) !== 0) await to.chmod(mode & 0o777);
    await to.sync();
    return true;
  } catch {
    // The caller overwrites the file instead, which keeps its attributes.
    return false;
  }
}

/** Node's `link` does not follow the descriptor's entry in `/proc`, so ln(1) makes the call. */
const giveName = (file: FileHandle, path: string): Promise<boolean> =>
  realpath('/proc/self/fd')
    .then((descriptors) => succeeds('ln', '-LT', `${descriptors}/${file.fd}`, path))
    // The caller copies the content to a named file instead.
    .catch(() => false);

async function succeeds(tool: string, ...args: readonly string[]): Promise<boolean> {
  const { code } = await Program.run(tool, args, { ...TOOL_OPTIONS, stdout: 'ignore' });
  return code === 0;
}

/** Returns the error if the directory or a mount does not allow the rename. */
async function tryRename(temporary: string, path: string, create = false): Promise<unknown> {
  try {
    await (create ? renameWithoutReplacing : rename)(temporary, path);
    return undefined;
  } catch (thrown) {
    if (NO_RENAME.includes(systemCode(thrown))) return thrown;
    throw thrown;
  }
}

async function syncParent(path: string): Promise<void> {
  await syncDir(dirname(path)).catch((thrown: unknown) => {
    // Some file systems cannot sync a directory, and nobody can sync an unreadable one.
    if (!['EINVAL', 'ENOTSUP', 'EACCES', 'EPERM'].includes(systemCode(thrown))) throw thrown;
  });
}

interface Source {
  readonly size: number;
  read(position: number, length: number): Promise<Uint8Array>;
}

const memorySource = (bytes: Uint8Array): Source => ({
  size: bytes.length,
  read: async (position, length) => bytes.subarray(position, position + length),
});

const fileSource = async (file: FileHandle): Promise<Source> => ({
  size: (await file.stat()).size,
  async read(position, length) {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  },
});

/** Writes the part past the old end first, so that a full disk shows before any old byte is lost. */
async function overwriteInPlace(file: FileHandle, source: Source): Promise<void> {
  const copy = async (from: Source, start: number, end: number): Promise<void> => {
    for (let at = start; at < end;) {
      const bytes = await from.read(at, Math.min(CHUNK_BYTES, end - at));
      if (bytes.length === 0) throw new BzzzError('DISK_FAILED', 'a temporary file was truncated');
      at += (await file.write(bytes, 0, bytes.length, at)).bytesWritten;
    }
  };
  const old = await fileSource(file);
  const shared = Math.min(old.size, source.size);
  // A write-only file cannot be restored.
  const undo = await old.read(0, Math.min(shared, UNDO_BYTES)).catch(() => new Uint8Array());
  try {
    await copy(source, shared, source.size);
    await file.sync();
    await copy(source, 0, shared);
    await file.sync();
  } catch (thrown) {
    await file.truncate(old.size);
    await copy(memorySource(undo), 0, undo.length);
    throw thrown;
  }
  await file.truncate(source.size);
  await file.sync();
}

const writeFrom = promisify(write);

/** Writes at the descriptor's position, and waits while a non-blocking pipe is full. */
async function pour(content: Content, fd: number): Promise<void> {
  const writePart: Write = async (part) => {
    for (let at = 0; at < part.length;) {
      try {
        at += (await writeFrom(fd, part, at)).bytesWritten;
      } catch (thrown) {
        if (systemCode(thrown) !== 'EAGAIN') throw thrown;
        await sleep(5);
      }
    }
  };
  if (typeof content === 'function') return content(writePart);
  for await (const part of content instanceof Uint8Array ? [content] : content)
    await writePart(part);
}
