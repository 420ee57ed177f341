/**
 * Polls the local daemon after `bzzz join` until the host has been admitted, so that the next
 * command can rely on its membership.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError } from '../../base/errors.ts';
import { CLUSTER_MISMATCH } from '../../base/hints.ts';
import { sentenceOf } from '../../base/warning.ts';
import type { ControlClient } from '../terminal/client.ts';

/** Generous, because hosts on a LAN normally find each other within two seconds. */
const TIMEOUT_MS = 15_000;
const POLL_MS = 200;

/**
 * Returns `member` once the host is admitted, `approval` if an operator must approve it first, and
 * `waiting` after the timeout.
 * @param warn is called for each host whose release is unsupported, which also ends the wait.
 * @throws NOT_A_MEMBER if the cluster refused this host, or this host refused the cluster.
 */
export async function waitForAdmission(
  daemon: ControlClient,
  signal: AbortSignal,
  warn: (text: string) => void,
): Promise<'member' | 'approval' | 'waiting'> {
  const end = performance.now() + TIMEOUT_MS;
  while (performance.now() < end) {
    const status = await daemon.invoke('GET /v1/status');
    if (status.role !== null) return 'member';
    const { warningDetails } = status;
    const mismatch = warningDetails.find(({ id }) => id === 'cluster-mismatch');
    if (mismatch)
      throw new BzzzError('NOT_A_MEMBER', mismatch.text, {
        why: CLUSTER_MISMATCH,
        hint: mismatch.remedy,
      });
    if (warningDetails.some(({ id }) => id === 'awaiting-approval')) return 'approval';
    const roster = status.components.find(({ component }) => component === 'roster');
    // A host that rejoins counts as removed until it is admitted.
    if (roster?.status === 'failed' && !warningDetails.some(({ id }) => id === 'removed')) {
      throw new BzzzError(
        'NOT_A_MEMBER',
        roster.reason ?? 'this host was not admitted to the cluster',
        {
          hint: 'run `bzzz invite` on the same inviting host to create a new invitation',
        },
      );
    }
    const refusals = warningDetails.filter(({ id }) => id === 'old-release');
    for (const refusal of refusals) warn(sentenceOf(refusal));
    if (refusals.length > 0) return 'waiting';
    await sleep(POLL_MS, undefined, { signal });
  }
  return 'waiting';
}
