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
 * - The node is a learner until it has copied the stored files from members whose roster is no newer
 *   than its own. A learner is never promoted, so a promotion that it receives until then is older
 *   than the restore, and makes it abstain too. A sole voter therefore promotes no other host until then.
 *
 * Backing up the votes would not help, because the backup would still lack the later ones. Starting
 * in a much higher term would prevent conflicting votes, but not conflicting acceptances.
 * @module
 */

import { z } from 'zod';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, type ErrorCode, errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Cancel, KeyValue, Logger } from '../base/ports.ts';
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

interface RestoredDeps {
  /** The store's `node` namespace. */
  readonly store: KeyValue;
  readonly roster: RosterService;
  readonly log: Logger;
}

/** Decides whether a restored node votes. An abstention lasts until a restart after the demotion. */
export class Abstention {
  readonly #deps: RestoredDeps;
  readonly #createdAtMs: number;
  readonly #stop: Cancel;
  #stage: RestoreStage | undefined;
  #listener: () => void = () => {};

  constructor(createdAtMs: number, deps: RestoredDeps) {
    this.#deps = deps;
    this.#createdAtMs = createdAtMs;
    this.#stop = deps.roster.onChange(() => this.#check());
    this.#check();
  }

  /** Undefined while the node has no reason to abstain. */
  get stage(): RestoreStage | undefined {
    return this.#stage;
  }

  /** Sets the single listener for `stage`. It runs before the election sees the changed roster. */
  onChange(listener: () => void): void {
    this.#listener = listener;
  }

  /** Call this once the node is no longer a learner. Any later promotion is then newer than the restore. */
  caughtUp(): void {
    if (this.#stage === undefined) void this.#deleteMarker();
  }

  #check(): void {
    const { roster, log } = this.#deps;
    // A pending rollback has no voters, but it can be canceled, so it is no demotion.
    const isVoter = mustAbstain(storedChain(roster.chain).view.voters, roster.self);
    if (isVoter && this.#stage === undefined) {
      this.#stage = 'voter';
      this.#listener();
      log.warn(
        { from: new Date(this.#createdAtMs).toISOString(), hint: this.#remedy },
        'this host was salvaged or restored from a backup; voting is disabled until it has been demoted',
      );
    } else if (!isVoter && this.#stage === 'voter') {
      void this.#deleteMarker().then(() => {
        this.#stage = 'demoted';
        this.#listener();
        log.info({}, 'this host was demoted; it can become a voter again after a restart');
      });
    }
  }

  /** A failed write is safe: the next start decides again. */
  async #deleteMarker(): Promise<void> {
    const { store, log } = this.#deps;
    this.#stop();
    try {
      await store.del(MARKER, { sync: true, retry: true });
    } catch (error) {
      log.error(
        { error: errorText(error), hint: CHECK_DISK },
        'failed to delete the restore marker',
      );
    }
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
    const demote = `\`bzzz roster demote ${this.#deps.roster.self}\``;
    return `run ${demote} on two hosts, then restart this daemon (if all voters were restored, see docs/how-to/recover.md)`;
  }
}

/** Reads the restore marker. @returns undefined if there is none. */
export async function loadAbstention(deps: RestoredDeps): Promise<Abstention | undefined> {
  const bytes = await deps.store.get(MARKER);
  return bytes && new Abstention(decode('restore marker', schema, bytes, 64).createdAtMs, deps);
}
