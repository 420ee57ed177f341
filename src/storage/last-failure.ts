/**
 * The reason why the daemon did not start, in a file of the data directory, for `bzzz doctor`. Only
 * a start can find out some of them, such as a passphrase that opens nothing.
 * @module
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { type BzzzError, type ErrorShape, knownCode } from '../base/errors.ts';
import { redact } from '../system/log/redact.ts';
import { exists, readPrivateFile, removePrivateFile, writePrivateFile } from './datadir.ts';

const MAX_BYTES = 65_536;
/** These say nothing about the node: another daemon has it, or there is none. */
const NOT_NOTED: readonly string[] = ['STORE_LOCKED', 'CONFLICT', 'NOT_INITIALISED'];

const rowSchema = z.object({
  at: z.string(),
  code: z.string(),
  message: z.string(),
  why: z.string().optional(),
  try: z.string().optional(),
});

/** @property at ISO 8601. */
export type LastFailure = ErrorShape & { readonly at: string };

const pathIn = (dataDir: string): string => join(dataDir, 'last-failure');

/** Writes it down as far as that is possible: the disk may be the reason. */
export async function noteFailure(dataDir: string, error: BzzzError, at: Date): Promise<void> {
  const { code, message, why, try: hint } = error.toShape();
  if (NOT_NOTED.includes(code)) return;
  const row = { at: at.toISOString(), code, message, why, try: hint };
  try {
    // Root must not leave files that the daemon's own user cannot replace.
    if ((await stat(dataDir)).uid !== process.getuid?.()) return;
    const bytes = new TextEncoder().encode(JSON.stringify(redact(row)));
    await writePrivateFile(pathIn(dataDir), bytes, 'replace');
  } catch {
    // The error itself is in the log.
  }
}

/** Called when the daemon has started. */
export async function forgetFailure(dataDir: string): Promise<void> {
  const path = pathIn(dataDir);
  try {
    if (await exists(path)) await removePrivateFile(path);
  } catch {
    // It is read only where no daemon runs, and the next start replaces it.
  }
}

/** @returns undefined if there is none, or it cannot be read. */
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
    // Half a file, or one of another user, tells nothing.
    return undefined;
  }
}
