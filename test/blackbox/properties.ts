/** The properties that every history must have. README.md describes them. */

import * as availability from './checks/availability.ts';
import * as channels from './checks/channels.ts';
import type { Check, Contradiction } from './checks/check.ts';
import * as cluster from './checks/cluster.ts';
import * as compaction from './checks/compaction.ts';
import * as leases from './checks/leases.ts';
import * as reads from './checks/reads.ts';
import * as registers from './checks/registers.ts';
import * as signatures from './checks/signatures.ts';
import * as watches from './checks/watches.ts';
import * as writes from './checks/writes.ts';
import type { History } from './history.ts';

interface Property {
  readonly check: Check;
  /** IDs from src/INVARIANTS.md. */
  readonly invariants: readonly string[];
  /** It is not promised while a host runs the previous release. */
  readonly isNew?: true;
}

export const PROPERTIES: Readonly<Record<string, Property>> = {
  'write-durable': { check: writes.writeDurable, invariants: ['A1', 'A7', 'A8', 'P2', 'P5'] },
  'data-kept': { check: writes.dataKept, invariants: ['A1', 'A10'] },
  'write-once': { check: writes.writeOnce, invariants: ['A9'] },
  'retry-result': { check: writes.retryResult, invariants: ['A9'] },
  'refusal-final': { check: writes.refusalFinal, invariants: ['A9', 'A11'] },
  'conditional-exclusive': { check: writes.conditionalExclusive, invariants: ['A11'] },
  'conditional-final': { check: writes.conditionalFinal, invariants: ['A1'] },
  'conditional-linear': { check: writes.conditionalLinear, invariants: ['A11'] },
  'conflict-justified': { check: writes.conflictJustified, invariants: ['A11'] },
  'quorum-order': { check: writes.quorumOrder, invariants: ['A12'] },
  'purge-erases': { check: writes.purgeErases, invariants: ['A9', 'A10'] },
  'read-valid': { check: reads.readValid, invariants: ['A3', 'P5'] },
  'read-monotonic': { check: reads.readMonotonic, invariants: ['A2'] },
  'read-consistent': { check: reads.readConsistent, invariants: ['A12'] },
  'read-linearizable': { check: registers.readLinearizable, invariants: ['A12'], isNew: true },
  'stale-reported': { check: reads.staleReported, invariants: [] },
  'conflict-reported': { check: reads.conflictReported, invariants: ['A1'] },
  'files-converge': { check: reads.filesConverge, invariants: ['A5'] },
  'history-consecutive': { check: reads.historyConsecutive, invariants: ['A8'] },
  'readers-only': { check: reads.readersOnly, invariants: ['A4'] },
  'watch-complete': { check: watches.watchComplete, invariants: [] },
  'watch-once': { check: watches.watchOnce, invariants: ['A9'] },
  'watch-order': { check: watches.watchOrder, invariants: ['A2'] },
  'kept-durable': { check: compaction.keptDurable, invariants: ['A13'] },
  'dropped-final': { check: compaction.droppedFinal, invariants: ['A13'] },
  'watch-lagged': { check: compaction.watchLagged, invariants: [] },
  'lock-exclusive': { check: leases.lockExclusive, invariants: [] },
  'token-monotonic': { check: leases.tokenMonotonic, invariants: [] },
  'ttl-respected': { check: leases.ttlRespected, invariants: ['A14'] },
  'takeover-timely': { check: leases.takeoverTimely, invariants: ['A14'] },
  'signature-valid': { check: signatures.signatureValid, invariants: ['S2', 'A6'] },
  'signature-stable': { check: signatures.signatureStable, invariants: ['S6'] },
  'signature-resolves': { check: signatures.signatureResolves, invariants: [] },
  'signatures-converge': { check: signatures.signaturesConverge, invariants: ['S6'] },
  'signing-available': { check: signatures.signingAvailable, invariants: ['S3', 'S7'] },
  'rules-enforced': { check: signatures.rulesEnforced, invariants: [] },
  'sessions-end': { check: signatures.sessionsEnd, invariants: ['S1', 'S4'] },
  'no-blame': { check: signatures.noBlame, invariants: ['S5'] },
  'keys-agree': { check: signatures.keysAgree, invariants: ['P2'] },
  'channel-once': { check: channels.channelOnce, invariants: [] },
  'channel-gaps': { check: channels.channelGaps, invariants: ['P3'] },
  'one-leader': { check: cluster.oneLeader, invariants: ['E1'] },
  'term-monotonic': { check: cluster.termMonotonic, invariants: ['E2'] },
  'leader-steps-down': { check: cluster.leaderStepsDown, invariants: ['E4'] },
  fencing: { check: cluster.fencing, invariants: ['E5'] },
  'roster-linear': { check: cluster.rosterLinear, invariants: ['E5', 'E8'] },
  'removed-user-refused': { check: cluster.removedUserRefused, invariants: [] },
  'quorum-available': { check: availability.quorumAvailable, invariants: ['S3'], isNew: true },
  'burst-queued': { check: availability.burstQueued, invariants: ['P3'], isNew: true },
  'clean-shutdown': { check: cluster.cleanShutdown, invariants: ['P1'] },
  'no-crash': { check: cluster.noCrash, invariants: ['P4'] },
  recovers: { check: cluster.recovers, invariants: ['E6', 'P2', 'P5', 'P6'] },
};

export interface Violation extends Contradiction {
  readonly property: string;
}

/** @param ignored the names of properties that are not checked. */
export const checkHistory = (history: History, ignored: readonly string[] = []): Violation[] =>
  Object.entries(PROPERTIES)
    .filter(([name, { isNew }]) => !(isNew && history.isMixed) && !ignored.includes(name))
    .flatMap(([property, { check }]) =>
      [...check(history)].map((found) => ({ property, ...found })),
    );
