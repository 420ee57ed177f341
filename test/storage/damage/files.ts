/** Ways to damage files, and to compare the contents of directories and stores. */
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { KeyValue } from '../../../src/base/ports.ts';
import { withFlippedBit } from '../../../src/storage/leveldb/crc32c.ts';
import { openStore } from '../../../src/storage/store.ts';

export const hashOf = (bytes: Uint8Array | string): string =>
  createHash('sha256').update(bytes).digest('hex');

export const flip = (path: string, bit: number): void =>
  writeFileSync(path, withFlippedBit(readFileSync(path), bit));

export const filesIn = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(dir, name)).isFile())
    .sort();

/** The path of the last file whose name matches. */
export const fileLike = (dir: string, pattern: RegExp): string =>
  join(dir, filesIn(dir).findLast((name) => pattern.test(name)) ?? 'no-such-file');

/** Leaves out LevelDB's diagnostic files. */
export const contentsOf = (dir: string): string[] =>
  filesIn(dir)
    .filter((name) => !name.includes('LOG'))
    .map((name) => `${name} ${hashOf(readFileSync(join(dir, name)))}`);

export function copyDir(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true });
  cpSync(from, to, { recursive: true });
  chmodSync(to, 0o700);
}

export async function withStore<T>(db: string, work: (root: KeyValue) => Promise<T>): Promise<T> {
  const store = await openStore(db, 'existing');
  return work(store.root).finally(() => store.close());
}

export async function rowsOf(root: KeyValue): Promise<string[]> {
  const rows: string[] = [];
  for await (const [key, value] of root.entries()) rows.push(`${key} ${hashOf(value)}`);
  return rows.sort();
}
