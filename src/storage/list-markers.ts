/**
 * Empty files that show that this host has stored a recovery list or an access list. In a damaged
 * database, a lost list looks like no list, so `bzzz salvage` needs evidence from outside the rows.
 * The files are in the database's folder, so that they always move together with it.
 * @module
 */
import { join } from 'node:path';
import { exists, removePrivateFile, writePrivateFile } from './datadir.ts';

export const MARKED_LISTS = ['recovery', 'access'] as const;
export type MarkedList = (typeof MARKED_LISTS)[number];

const markerFile = (db: string, list: MarkedList): string => join(db, `has-${list}-list`);

/** @param db the database's folder. @throws DISK_FAILED. */
export const isListMarked = (db: string, list: MarkedList): Promise<boolean> =>
  exists(markerFile(db, list));

/** Writes nothing if the marker exists, so that a full disk does not matter. @throws DISK_FAILED. */
export async function markList(db: string, list: MarkedList): Promise<void> {
  if (await isListMarked(db, list)) return;
  await writePrivateFile(markerFile(db, list), new Uint8Array(), 'replace');
}

/** @throws DISK_FAILED. */
export const unmarkList = (db: string, list: MarkedList): Promise<void> =>
  removePrivateFile(markerFile(db, list));
