/**
 * Waits for the daemon of a host that has just joined, so that the next command finds a member.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError } from '../../base/errors.ts';
import type { StatusBeforeDocument, StatusDocument } from '../../node/schemas/schemas.ts';
import type { ControlClient } from '../terminal/client.ts';

/** Hosts of a LAN find each other within a second or two. */
const PATIENCE_MS = 15_000;
const LOOK_MS = 200;

/**
 * @returns whether the host is a member; false when none has answered it so far.
 * @throws NOT_A_MEMBER with the reason when it was refused.
 */
export async function isAdmitted(daemon: ControlClient, signal: AbortSignal): Promise<boolean> {
  const end = performance.now() + PATIENCE_MS;
  while (performance.now() < end) {
    const status = await daemon.call<StatusDocument | StatusBeforeDocument>('GET', '/v1/status');
    if (status.role !== null) return true;
    const roster = status.components.find(({ component }) => component === 'roster');
    if (roster?.status === 'failed') {
      throw new BzzzError('NOT_A_MEMBER', roster.reason ?? 'this host was refused', {
        hint: 'ask a voter for another string: bzzz invite',
      });
    }
    await sleep(LOOK_MS, undefined, { signal });
  }
  return false;
}
