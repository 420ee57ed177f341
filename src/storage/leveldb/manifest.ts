/**
 * Replays LevelDB's manifest, the log of changes to the set of files that make up the database.
 * @module
 */
import { Cursor, unlessMalformed } from './cursor.ts';
import { KEY_SUFFIX_BYTES } from './table-file.ts';

export interface Table {
  readonly level: number;
  readonly number: number;
  readonly bytes: number;
  readonly firstKey: string;
  readonly lastKey: string;
}

export interface Manifest {
  /** The oldest write-ahead log whose rows are not in the tables. It is 0 during creation. */
  readonly log: number;
  readonly tables: readonly Table[];
}

export const fileName = (number: number, kind: 'log' | 'ldb'): string =>
  `${String(number).padStart(6, '0')}.${kind}`;

/** Returns the numbers of the logs or tables among these files, in ascending order. */
export const fileNumbers = (names: readonly string[], kind: 'log' | 'ldb'): number[] =>
  names
    .filter((name) => /^\d+\.(\w+)$/.exec(name)?.[1] === kind)
    .map((name) => Number.parseInt(name, 10))
    .sort((a, b) => a - b);

const TAG = { comparator: 1, log: 2, compactionPointer: 5, deletedTable: 6, newTable: 7 } as const;

const readKey = (edit: Cursor): string => edit.bytes().subarray(0, -KEY_SUFFIX_BYTES).toString();

/** @returns undefined if the records do not describe a database. */
export const replayManifest = (records: readonly Buffer[]): Manifest | undefined =>
  unlessMalformed(() => {
    let log: number | undefined;
    const tables = new Map<number, Table>();
    for (const record of records) {
      for (const edit = new Cursor(record); !edit.isDone;) {
        // Every field begins with a number: a length, a level, or its whole value.
        const [tag, first] = [edit.varint(), edit.varint()];
        if (tag === TAG.comparator) edit.bytes(first);
        else if (tag === TAG.log) log = first;
        else if (tag === TAG.compactionPointer) edit.bytes();
        else if (tag === TAG.deletedTable) tables.delete(edit.varint());
        else if (tag === TAG.newTable) {
          const file = { level: first, number: edit.varint(), bytes: edit.varint() };
          tables.set(file.number, { ...file, firstKey: readKey(edit), lastKey: readKey(edit) });
        }
      }
    }
    return log === undefined ? undefined : { log, tables: [...tables.values()] };
  });
