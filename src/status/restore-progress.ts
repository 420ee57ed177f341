/**
 * Describes what the daemon still has to do after `snapshot restore`, for `resume`.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Node } from '../node/node.ts';

interface RestoreStep {
  readonly step: string;
  readonly done: boolean;
  /** What the step is waiting for. */
  readonly detail: string;
}

const stepsOf = (step: string, waits: readonly string[]): readonly RestoreStep[] =>
  waits.length === 0
    ? [{ step, done: true, detail: '' }]
    : waits.map((detail) => ({ step, done: false, detail }));

/** Empty unless a restore was unfinished when the daemon started. */
export function restoreProgress(node: Node): readonly RestoreStep[] {
  const { restoration } = node.party;
  const roster = rosterWaits(node);
  if (restoration.restore === undefined && roster.length === 0) return [];
  const keys = restoration.warnings();
  if (restoration.restore?.isRejoining) return stepsOf('share repair', keys);
  return [...stepsOf('roster recovery', roster), ...stepsOf('key recovery', keys)];
}

/** The recovery of the roster that `snapshot restore --hosts` has started, until it is complete. */
export function pendingRosterRestore({
  roster,
  leadership,
}: Node):
  | { readonly voters: readonly PeerId[]; readonly waitingFor: readonly PeerId[] }
  | undefined {
  const { abandoned, rollback } = roster.chain;
  if (abandoned === undefined || rollback?.restore === undefined) return undefined;
  const others = rollback.voters.filter((peer) => peer !== roster.self);
  const unsigned = others.filter((peer) =>
    leadership.recovery.pending()?.waitingFor.includes(peer),
  );
  return { voters: rollback.voters, waitingFor: unsigned.length > 0 ? unsigned : others };
}

function rosterWaits(node: Node): readonly string[] {
  const names = pendingRosterRestore(node)?.waitingFor.map((peer) =>
    node.network.names.reference(peer),
  );
  return names ? [`the restore of the roster is waiting for ${names.sort().join(', ')}`] : [];
}
