/**
 * The staging directory in which a package's files are assembled.
 * @module
 */
import {
  chmodSync,
  cpSync,
  lutimesSync,
  mkdirSync,
  readdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';

/** The fixed timestamp of all files, in Unix seconds: 2026-01-01. */
export const EPOCH = 1_767_225_600;

/** File names are relative to the root of the target system. */
export class Stage {
  readonly dir: string;

  constructor(dir: string) {
    this.dir = dir;
  }

  #path(name: string): string {
    const path = join(this.dir, name);
    mkdirSync(dirname(path), { recursive: true });
    return path;
  }

  write(name: string, content: string | Uint8Array, mode = 0o644): void {
    const path = this.#path(name);
    writeFileSync(path, content);
    chmodSync(path, mode);
  }

  /** @param wanted filters by path relative to `from`. It gets `''` for `from` itself. */
  copy(from: string, name: string, wanted: (path: string) => boolean = () => true): void {
    const filter = (path: string): boolean => wanted(path.slice(from.length + 1));
    cpSync(from, this.#path(name), { recursive: true, dereference: true, filter });
  }

  link(name: string, target: string): void {
    symlinkSync(target, this.#path(name));
  }

  #entries() {
    return readdirSync(this.dir, { recursive: true, withFileTypes: true }).map((entry) => ({
      entry,
      path: join(entry.parentPath, entry.name),
    }));
  }

  /** Returns the total size of the files. */
  bytes(): number {
    const files = this.#entries().filter(({ entry }) => entry.isFile());
    return files.reduce((sum, { path }) => sum + statSync(path).size, 0);
  }

  /** Normalizes timestamps and permissions, so that the build is reproducible. */
  normalize(): void {
    for (const { entry, path } of this.#entries()) {
      if (entry.isDirectory()) chmodSync(path, 0o755);
      if (entry.isFile()) chmodSync(path, (statSync(path).mode & 0o100) === 0 ? 0o644 : 0o755);
      lutimesSync(path, EPOCH, EPOCH);
    }
    chmodSync(this.dir, 0o755);
    lutimesSync(this.dir, EPOCH, EPOCH);
  }
}
