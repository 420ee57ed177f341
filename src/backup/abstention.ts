/**
 * Stops a restored node from contradicting messages that it sent after the backup was made. The
 * restore leaves a marker in the store, which the node reads at startup.
 *
 * - The boot counter, which numbers the node's runs, jumps far ahead. Peers therefore cannot
 *   confuse new messages, such as nonce commitments, with messages sent between backup and restore.
 * - A restored voter abstains. Voters elect the leader, and accept changes to the roster (the
 *   member list) by Paxos. A restored voter has forgotten its votes and acceptances, and could
 *   contradict them (invariants E3 and E8 in src/INVARIANTS.md). No other host can
 *   reconstruct them. Once the node has been demoted and restarted, it can safely be promoted
 *   again.
 * - The node is a learner until it has copied the stored files from the other members.
 *
 * Backing up the votes would not help, because the backup would still lack the later ones. Starting
 * in a much higher term would prevent conflicting votes, but not conflicting acceptances.
 * @module
 */

import { z } from 'zod';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, type ErrorCode, errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { KeyValue, Logger } from '../base/ports.ts';
import type { RestoreStage } from '../net/announcement.ts';
import { storedChain } from '../roster/rollback.ts';
import type { RosterService } from '../roster/service.ts';
import { MARK_UNSYNCED } from '../ucxl/versions/quorum/sync-state.ts';

const MARKER = 'restored';
/**
 * How far a restore advances the boot counter: more than any plausible number of restarts since the
 * backup.
 */
const BOOT_JUMP = 1_000_000;

/** The clock keeps the counter rising if one file is restored twice, or has no counter. */
export const bootAfterRestore = (saved: number, nowMs: number): number =>
  Math.max(saved + BOOT_JUMP, Math.floor(nowMs));

const schema = z.strictObject({ v: z.literal(1), createdAtMs: field.uint });

/**
 * Marks the store as restored.
 * @param node the store's `node` namespace.
 */
export const markRestored = (node: KeyValue, createdAtMs: number): Promise<void> =>
  node.batch([{ type: 'put', key: MARKER, value: encode({ v: 1, createdAtMs }) }, MARK_UNSYNCED], {
    sync: true,
  });

/**
 * Whether a restored node must abstain. A sole voter need not, because no other voter has seen its
 * votes, and none could demote it.
 */
export const mustAbstain = (voters: readonly string[], self: string): boolean =>
  voters.length > 1 && voters.includes(self);

/** The abstention of a restored voter. It lasts until the first restart after its demotion. */
export class Abstention {
  readonly #self: string;
  #stage: RestoreStage = 'voter';
  #listener: () => void = () => {};

  constructor(self: string) {
    this.#self = self;
  }

  get stage(): RestoreStage {
    return this.#stage;
  }

  /** Records the demotion. The node may vote again after its next restart. */
  demoted(): void {
    this.#stage = 'demoted';
    this.#listener();
  }

  /** Sets the single listener for the demotion. */
  onDemoted(listener: () => void): void {
    this.#listener = listener;
  }

  /** Why this host does not take part in elections, as `bzzz health` shows it. */
  readonly reason = 'voting is disabled because this host was salvaged or restored from a backup';

  /** The error for requests that need this host's vote. */
  error(code: ErrorCode): BzzzError {
    return new BzzzError(code, this.reason, {
      why: 'this host may have lost the record of its latest votes',
      hint: this.#remedy,
    });
  }

  get #remedy(): string {
    if (this.#stage === 'demoted') return 'restart the daemon to re-enable voting';
    const demote = `\`bzzz roster demote ${this.#self}\``;
    return `run ${demote} on two hosts, then restart this daemon (if all voters were restored, see docs/how-to/recover.md)`;
  }
}

interface RestoredDeps {
  /** The store's `node` namespace. */
  readonly store: KeyValue;
  readonly roster: RosterService;
  readonly log: Logger;
}

/**
 * Reads the restore marker, and deletes it as soon as the node is not a voter.
 * @returns the abstention for this run, or undefined if the node may vote.
 */
export async function loadAbstention({
  store,
  roster,
  log,
}: RestoredDeps): Promise<Abstention | undefined> {
  const bytes = await store.get(MARKER);
  if (bytes === undefined) return undefined;
  const { createdAtMs } = decode('restore marker', schema, bytes, 64);
  const forget = (): Promise<void> => store.del(MARKER, { sync: true, retry: true });
  // A pending rollback has no voters, but it can be canceled, so it is no demotion.
  const voters = (): readonly string[] => storedChain(roster.chain).view.voters;
  if (!mustAbstain(voters(), roster.self)) {
    await forget();
    return undefined;
  }
  const abstention = new Abstention(roster.self);
  const from = new Date(createdAtMs).toISOString();
  log.warn(
    {
      from,
      hint: 'demote this host by running `bzzz roster demote HOST` on two hosts, then restart this daemon',
    },
    'this host was salvaged or restored from a backup; voting is disabled until it has been demoted',
  );
  const stop = roster.onChange(() => {
    if (mustAbstain(voters(), roster.self)) return;
    stop();
    // A failed write does not matter here: the next start sees the demotion, and deletes the marker.
    void forget()
      .catch((error: unknown) =>
        log.error(
          { error: errorText(error), hint: CHECK_DISK },
          'failed to delete the restore marker',
        ),
      )
      .then(() => {
        abstention.demoted();
        log.info({}, 'this host was demoted; it can become a voter again after a restart');
      });
  });
  return abstention;
}
