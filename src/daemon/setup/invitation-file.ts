/**
 * Joins with the invitation that a file has, for hosts where nobody types: the replicas of a
 * container, which are started before there is an invitation.
 * @module
 */
import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemCode, toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';

const LOOK_MS = 1_000;
/** More than any invitation has. */
const MAX_BYTES = 65_536;

interface FileDeps {
  /** Whether this host needs an invitation. */
  readonly isWanted: () => boolean;
  /** Throws for a bad invitation, which is logged. */
  readonly join: (invitation: string) => Promise<unknown>;
  readonly log: Logger;
  /** Ends it. */
  readonly signal: AbortSignal;
}

/**
 * Looks for the file while an invitation is wanted, and joins with each text that it has once. What
 * fails for another reason than the text, such as a full disk, is tried again.
 */
export async function joinFromFile(
  path: string | undefined,
  { isWanted, join, log, signal }: FileDeps,
): Promise<void> {
  if (path === undefined) return;
  let done = '';
  let told = '';
  while (!signal.aborted) {
    let text = '';
    try {
      text = isWanted() ? await readText(path) : '';
      if (text !== '' && text !== done) {
        await join(text);
        done = text;
        told = '';
        log.info({ path }, 'joining with the invitation of this file');
      }
    } catch (thrown) {
      const { code, message, why, hint } = toBzzzError(thrown);
      if (code === 'INVALID_INVITATION') done = text;
      if (message !== told) log.error({ path, code, why, hint }, `cannot join: ${message}`);
      told = message;
    }
    // A daemon that fails ends all the same.
    await sleep(LOOK_MS, undefined, { signal, ref: false }).catch(() => undefined);
  }
}

/** @returns `''` while there is no file. */
async function readText(path: string): Promise<string> {
  try {
    await using file = await open(path, 'r');
    const { buffer, bytesRead } = await file.read(Buffer.alloc(MAX_BYTES), 0, MAX_BYTES, 0);
    return buffer.toString('latin1', 0, bytesRead).trim();
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return '';
    throw thrown;
  }
}
