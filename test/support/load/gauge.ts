/** Measures a daemon's memory after garbage collection, and its disk usage. */
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { openStore } from '../../../src/storage/store.ts';
import { projectRoot, type TestNode, until } from '../cluster.ts';

/** Sizes in MiB. `heap` is the live JavaScript heap, and `buffers` is memory outside it. */
export interface Memory {
  readonly rss: number;
  readonly heap: number;
  /** The part of `heap` that is bytecode, machine code and the compiler's metadata. */
  readonly code: number;
  readonly buffers: number;
}

/** The environment that enables memory measurement in a daemon. */
export const GAUGED = {
  NODE_OPTIONS: `--import ${join(projectRoot, 'test/support/heap-probe.mjs')}`,
} as const;

const MIB = 1_048_576;
const mib = (bytes: number): number => Math.round((bytes / MIB) * 100) / 100;

/** @param node must run with {@link GAUGED}. */
export async function memoryOf(node: TestNode): Promise<Memory> {
  const file = join(node.home, 'heap');
  rmSync(file, { force: true });
  process.kill(node.pid, 'SIGUSR2');
  const read = () =>
    JSON.parse(readFileSync(file, 'utf8')) as NodeJS.MemoryUsage & { code: number };
  const { rss, heapUsed, code, external } = await until(
    `${node.name} tells its memory`,
    read,
    30_000,
  );
  return { rss: mib(rss), heap: mib(heapUsed), code: mib(code), buffers: mib(external) };
}

/** Returns the total size of the data directory in MiB. */
export function diskOf({ dataDir }: TestNode): number {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  // The database deletes files while it runs.
  const size = (name: string): number =>
    statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0;
  return mib(names.reduce((sum, name) => sum + size(name), 0));
}

/**
 * Counts the rows in a stopped daemon's store, by namespace and key prefix, such as `sessions!e`.
 */
export async function rowsOf({ dataDir }: TestNode): Promise<Readonly<Record<string, number>>> {
  const store = await openStore(join(dataDir, 'db'), 'existing');
  const rows: Record<string, number> = {};
  for await (const [key] of store.root.entries()) {
    const kind = /^(?:[^!]*!)*[^/!]*(?=\/)|^(?:[^!]*!)*/.exec(key)?.[0] ?? '';
    rows[kind] = (rows[kind] ?? 0) + 1;
  }
  await store.close();
  return rows;
}
