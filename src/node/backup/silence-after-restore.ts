/**
 * Keeps a restored node from contradicting what it said after the backup. `restore.ts` sets a mark,
 * and the node reads it at its start.
 *
 * - Its boot counter begins far above the backup's. So no peer mistakes a nonce commitment, an
 *   announcement or a signing attempt of the new run for one of the runs since the backup.
 * - As a voter it keeps silent, because it could give a forgotten vote or acceptance a second time
 *   (E3, E8). No question to other hosts would bring these back. Being demoted ends the silence:
 *   after another promotion it votes with a clean record.
 *
 * Votes in the backup would not help: old votes are as bad as none. A start in a far higher term
 * would protect votes, but not acceptances of roster entries.
 * @module
 */

import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, type ErrorCode, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import type { RestoreStage } from '../../net/announcement.ts';
import type { RosterService } from '../../roster/service.ts';

const MARK = 'restored';
/** More runs than a node can have since its last backup. */
export const BOOT_JUMP = 1_000_000;

const schema = z.strictObject({ v: z.literal(1), createdAtMs: field.uint });

/** Marks a restored store. @param node the `node` namespace. */
export const markRestored = (node: KeyValue, createdAtMs: number): Promise<void> =>
  node.put(MARK, encode({ v: 1, createdAtMs }), { sync: true });

/**
 * Whether a restored node must keep silent. A sole voter need not: nobody has seen its votes, and
 * nobody could demote it.
 */
const mustAbstain = (voters: readonly string[], self: string): boolean =>
  voters.length > 1 && voters.includes(self);

/** The silence of a restored voter. It lasts until a restart after the demotion. */
export class Silence {
  readonly #self: string;
  #stage: RestoreStage = 'voter';
  #listener: () => void = () => {};

  constructor(self: string) {
    this.#self = self;
  }

  get stage(): RestoreStage {
    return this.#stage;
  }

  /** Records the demotion: the node may vote from its next start on. */
  demoted(): void {
    this.#stage = 'demoted';
    this.#listener();
  }

  /** Sets the only listener for the demotion. */
  onDemoted(listener: () => void): void {
    this.#listener = listener;
  }

  /** Why this host takes no part in elections, for `bzzz health`. */
  readonly reason = 'restored from a backup, this host keeps silent as a voter';

  /** The refusal of requests that need this host's vote. */
  error(code: ErrorCode): BzzzError {
    return new BzzzError(code, 'this host keeps silent as a voter: it was restored from a backup', {
      why: 'it may have forgotten a vote that it gave after the backup',
      hint: this.#remedy,
    });
  }

  get #remedy(): string {
    if (this.#stage === 'demoted') return 'restart it, and it may vote again';
    const demote = `\`bzzz roster demote ${this.#self}\``;
    return `on another voter: ${demote}; then restart this host (all restored: docs/recovery.md)`;
  }
}

interface RestoredDeps {
  /** The `node` namespace. */
  readonly store: KeyValue;
  readonly roster: RosterService;
  readonly logger: Logger;
}

/**
 * Reads the mark. As soon as the node is no voter, the mark is deleted.
 * @returns the silence for this run; undefined when the node may vote.
 */
export async function silenceOf({
  store,
  roster,
  logger,
}: RestoredDeps): Promise<Silence | undefined> {
  const bytes = await store.get(MARK);
  if (bytes === undefined) return undefined;
  const { createdAtMs } = decode('restore mark', schema, bytes, 64);
  const forget = (): Promise<void> => store.del(MARK, { sync: true });
  if (!mustAbstain(roster.view.voters, roster.self)) {
    await forget();
    return undefined;
  }
  const silence = new Silence(roster.self);
  const from = new Date(createdAtMs).toISOString();
  logger.warn(
    {
      from,
      hint: '`bzzz roster demote PEER` for this host on another voter, then a new start',
    },
    'restored from a backup: this voter keeps silent until it was demoted once',
  );
  const stop = roster.onChange(({ voters }) => {
    if (mustAbstain(voters, roster.self)) return;
    stop();
    forget().then(
      () => {
        silence.demoted();
        logger.info({}, 'no voter any more: from the next start on this node may vote again');
      },
      (error: unknown) =>
        logger.error(
          { error: errorText(error), hint: CHECK_DISK },
          'the note that this host was restored could not be deleted',
        ),
    );
  });
  return silence;
}
