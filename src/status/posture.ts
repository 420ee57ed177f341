/**
 * Collects the inputs of the security score (`bzzz audit score`) from a running node, such as
 * expired keys, denied calls and missing snapshots.
 * @module
 */

import { deniedCalls } from '../audit/denied-calls.ts';
import type { AuditQuery } from '../audit/schemas.ts';
import type { Posture } from '../audit/score.ts';
import type { Config } from '../config/config.ts';
import { keysWithoutSnapshot, validityOf } from '../mpc/keys/key-age.ts';
import type { Node } from '../node/node.ts';
import { isEarlier } from '../system/version.ts';

const DAY_MS = 24 * 3_600_000;
/** Counting stops here, because further events do not lower the score. */
const MAX_COUNTED = 5;
/** The smallest number of voters (members that elect the leader) that tolerates one failure. */
const MIN_VOTERS = 3;

/**
 * Returns the node's current security posture.
 * @throws DISK_FAILED.
 */
export async function postureOf(node: Node, config: Config): Promise<Posture> {
  const { audit, party, roster, network, deps } = node;
  const keys = party.keyAges();
  const validities = keys.map(({ ageMs }) =>
    validityOf(ageMs, party.refreshIntervalMs ?? config.keyMaxAge),
  );
  const others = network.peers();
  const since = new Date(deps.clock.wallMs() - DAY_MS).toISOString();
  const count = async (query: AuditQuery): Promise<number> =>
    (await audit.reader.page({ ...query, since, limit: MAX_COUNTED })).rows.length;
  const [denied, falseSignatures] = await Promise.all([
    deniedCalls(audit.reader, since),
    count({ action: 'key.verify', outcome: 'failed' }),
  ]);
  const { lost, dropped } = audit.log.state;
  const hasViolations = (peer: (typeof others)[number]['peerId']): boolean =>
    Object.values(deps.recorder.violations.of(peer)).some((n) => n > 0);
  return {
    expiredKeys: validities.filter((validity) => validity === 'expired').length,
    expiringKeys: validities.filter((validity) => validity === 'expiring').length,
    brokenKeys: keys.filter(
      ({ status: standing, removedHolders: gone }) =>
        standing === 'lost' || standing === 'stale' || gone.length > 0,
    ).length,
    deniedCalls: denied,
    falseSignatures,
    offenders: others.filter(({ peerId }) => hasViolations(peerId)).length,
    keyFile: config.keyPassphraseFile === undefined && keys.some(({ stored }) => stored) ? 1 : 0,
    keysWithoutBackup: keysWithoutSnapshot(keys).length,
    oldMembers: others.filter(
      ({ announcement }) =>
        announcement !== undefined && isEarlier(announcement.version, deps.version),
    ).length,
    missingVoters: Math.max(0, MIN_VOTERS - roster.view.voters.length),
    lostActs: lost + dropped,
  };
}
