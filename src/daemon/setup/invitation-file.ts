/**
 * Unattended join: polls a file for an invitation (the token that admits a host to a cluster) and
 * joins with it. This is for container replicas, which start before the invitation exists.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import type { Logger } from '../../base/ports.ts';
import { readSecret } from '../../base/secret-file-shell.ts';

const POLL_MS = 1_000;
/** Larger than any invitation. */
const MAX_BYTES = 65_536;

interface FileDeps {
  /** Whether this host currently needs an invitation. */
  readonly isNeeded: () => boolean;
  /** Joins with the invitation. Errors are logged. */
  readonly join: (invitation: string) => Promise<unknown>;
  readonly log: Logger;
  /** Stops the polling. */
  readonly signal: AbortSignal;
}

/**
 * Polls the file while an invitation is needed. An invitation that was accepted or is invalid is
 * not tried again. After any other failure, such as a full disk, the next poll retries it.
 */
export async function joinFromFile(
  path: string | undefined,
  { isNeeded, join, log, signal }: FileDeps,
): Promise<void> {
  if (path === undefined) return;
  let done = '';
  let lastError = '';
  while (!signal.aborted) {
    let text = '';
    try {
      text = isNeeded() ? await readText(path, signal) : '';
      if (text !== '' && text !== done) {
        await join(text);
        done = text;
        lastError = '';
        log.info({ path }, 'joining the cluster with the invitation file');
      }
    } catch (thrown) {
      if (signal.aborted) return;
      const { code, message, why, hint } = toBzzzError(thrown);
      if (code === 'INVALID_INVITATION') done = text;
      if (message !== lastError)
        log.error({ path, code, why, hint }, `cannot join the cluster: ${message}`);
      lastError = message;
    }
    // The timer is unref'd, so that it does not keep a failed daemon alive.
    await sleep(POLL_MS, undefined, { signal, ref: false }).catch(() => undefined);
  }
}

/** Returns `''` if the file does not exist. */
async function readText(path: string, signal: AbortSignal): Promise<string> {
  const bytes = await readSecret(path, {
    what: 'invitation file',
    maxBytes: MAX_BYTES,
    hint: 'specify a file that contains the output of `bzzz invite`',
    isReread: true,
    signal,
  });
  return bytes === undefined ? '' : fileText(bytes, `invitation file ${path}`, 'BAD_CONFIG').trim();
}
