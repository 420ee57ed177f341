/**
 * Saves the reason for a failed daemon start in the data directory, for `bzzz doctor` to show. Some
 * problems, such as a wrong passphrase, can be detected only by starting.
 * @module
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { type BzzzError, type ErrorShape, knownCode } from '../base/errors.ts';
import { redact } from '../system/log/redact.ts';
import { exists, readPrivateFile, removePrivateFile, writePrivateFile } from './datadir.ts';

const MAX_BYTES = 65_536;
/**
 * These errors are not saved, because they mean only that another daemon is using the data
 * directory, or that it has not been set up.
 */
const IGNORED_CODES: readonly string[] = ['STORE_LOCKED', 'CONFLICT', 'NOT_INITIALISED'];

const rowSchema = z.object({
  at: z.string(),
  code: z.string(),
  message: z.string(),
  why: z.string().optional(),
  try: z.string().optional(),
});

/** @property at the time in ISO 8601. */
export type LastFailure = ErrorShape & { readonly at: string };

const pathIn = (dataDir: string): string => join(dataDir, 'last-failure');

/** Saves the failure on a best-effort basis, since the disk itself may be the cause. */
export async function saveFailure(dataDir: string, error: BzzzError, at: Date): Promise<void> {
  const { code, message, why, try: hint } = error.toShape();
  if (IGNORED_CODES.includes(code)) return;
  const row = { at: at.toISOString(), code, message, why, try: hint };
  try {
    // Root must not create files that the daemon's own user cannot replace.
    if ((await stat(dataDir)).uid !== process.getuid?.()) return;
    const bytes = new TextEncoder().encode(JSON.stringify(redact(row)));
    await writePrivateFile(pathIn(dataDir), bytes, 'replace');
  } catch {
    // The original error is still in the log.
  }
}

/** Deletes the saved failure after a successful start. */
export async function clearFailure(dataDir: string): Promise<void> {
  const path = pathIn(dataDir);
  try {
    if (await exists(path)) await removePrivateFile(path);
  } catch {
    // A leftover file is harmless: it is read only while no daemon runs.
  }
}

/** @returns undefined if no failure is saved, or the file is unreadable. */
export async function lastFailure(dataDir: string): Promise<LastFailure | undefined> {
  try {
    const bytes = await readPrivateFile(pathIn(dataDir), MAX_BYTES);
    if (bytes === undefined) return undefined;
    const {
      at,
      code,
      message,
      why,
      try: hint,
    } = rowSchema.parse(JSON.parse(new TextDecoder().decode(bytes)));
    const more = {
      ...(why === undefined ? {} : { why }),
      ...(hint === undefined ? {} : { try: hint }),
    };
    return { at, code: knownCode(code), message, ...more };
  } catch {
    // Ignore a truncated file, or one that belongs to another user.
    return undefined;
  }
}
