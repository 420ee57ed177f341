/**
 * Describes what the daemon still has to do after `snapshot restore`, for `status` and `resume`.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Node } from '../node/node.ts';
import { recoverCommand } from '../roster/recover-command.ts';

interface RestoreStep {
  readonly step: string;
  readonly done: boolean;
  /** What the step is waiting for, with the remedy. */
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

function rosterWaits({ roster, leadership, network }: Node): readonly string[] {
  const { abandoned, rollback } = roster.chain;
  if (abandoned === undefined || rollback?.restore === undefined) return [];
  const names = (peers: readonly PeerId[]): string[] =>
    peers.map((peer) => network.names.reference(peer)).sort();
  const others = rollback.voters.filter((peer) => peer !== roster.self);
  const unsigned = others.filter((peer) =>
    leadership.recovery.pending()?.waitingFor.includes(peer),
  );
  const missing = unsigned.length > 0 ? unsigned : others;
  const isAway = missing.some((peer) => !network.direct.connected().includes(peer));
  return [
    `the restore of the roster is waiting for ${names(missing).join(', ')}: ` +
      'restore each from the same snapshot with the same --hosts (add --force to repeat a restore), and start its daemon. ' +
      (isAway ? 'If the addresses have changed, set BZZZ_DHT_BOOTSTRAP_NODES. ' : '') +
      `On a host that survived, run \`${recoverCommand({ voters: names(rollback.voters) })}\``,
  ];
}
