/**
 * The rules of a recovery (forced reconfiguration), as pure functions. Each entry of the roster,
 * the cluster's membership log, needs the signatures of a majority of the voters. Once a majority
 * is permanently lost, no ordinary entry can be added. The operator of each surviving host then
 * names the new voters with `bzzz roster recover --voters P,...`, and all new voters sign a
 * recovery entry.
 *
 * The lost voters never agreed to this, so a recovery is a deliberate fork: if they return, their
 * roster conflicts with this one. A host therefore accepts a recovery only in three cases:
 *
 * - It is loaded from the host's own disk.
 * - The host joined with an invitation that was issued after the recovery.
 * - The host's operator has consented to exactly these voters, directly after exactly this head
 *   (the roster's newest entry).
 *
 * The entry's body depends only on the head and the voters, so all hosts sign the same bytes.
 * @module
 */
import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { compareText, equalBytes, taggedHashHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { Entry, EntryBody, RecoverChange } from './entry.ts';
import { type RecoverArguments, recoverCommand } from './recover-command.ts';
import type { RosterView } from './types.ts';

/** The recovery to which this node's operator has consented. It is stored on disk. */
export interface Consent {
  /** Distinct and sorted by peer id. */
  readonly voters: readonly PeerId[];
  /** Hash of the entry that the recovery follows. */
  readonly prev: Uint8Array;
  /** The hosts that a rollback excludes, sorted. The new voters must agree on them too. */
  readonly without?: readonly PeerId[];
}

/**
 * Returns the body of a recovery entry that follows the head of `view`.
 * @param time the timestamp of the head entry, or 0 if the roster has no entries yet.
 */
export function recoveryBody(
  view: Pick<RosterView, 'epoch' | 'term' | 'head'>,
  time: number,
  voters: readonly PeerId[],
): EntryBody & { readonly change: RecoverChange } {
  return {
    v: 1,
    epoch: (view.epoch + 1) as Epoch,
    // Higher than the term of every entry in this host's roster.
    term: (view.term + 1) as Term,
    prev: view.head,
    change: { kind: 'recover', voters: [...new Set(voters)].sort(compareText) },
    time,
  };
}

/** Far above the term of any real election, and far below `LIMITS.termCeiling`. */
const MAX_KEPT_TERM = 2 ** 46;

/**
 * Returns the term from which a rollback continues. A faulty sole voter can exhaust the terms in an
 * entry that cannot be undone, such as the admission of the other hosts.
 */
export const keptTerm = (term: number): Term => Math.min(term, MAX_KEPT_TERM) as Term;

/** @throws BAD_MESSAGE unless the term and time are derived from the previous entry. */
export function assertRecoveryFollows(before: EntryBody | undefined, body: EntryBody): void {
  const { term, time } = before ?? { term: 0, time: 0 };
  if ([term, keptTerm(term)].includes(body.term - 1) && body.time === time) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    "received a recovery entry that does not extend this host's roster",
    {
      why: `the entry has term ${body.term} and time ${body.time}, expected ${term + 1} and ${time}`,
    },
  );
}

/** Whether an entry is the recovery that the operator consented to. */
export const isConsented = (consent: Consent | undefined, body: EntryBody): boolean =>
  consent !== undefined &&
  body.change.kind === 'recover' &&
  equalBytes(consent.prev, body.prev) &&
  consent.voters.join() === body.change.voters.join();

/** Identifies the entry that a consent allows. */
export const consentHash = ({ prev, voters }: Consent): string =>
  taggedHashHex('bzzz/roster/consent/1', prev, voters.join());

/**
 * A peer's roster has a validly signed recovery that this host has not accepted. Its code is
 * RECOVERY_UNCONFIRMED, or ROSTER_FORK if this host has another entry for that epoch.
 */
export class RefusedRecovery extends BzzzError {
  readonly entry: Entry;
  /** Whether the entry has this host's signature, although the host has no record of consenting. */
  readonly usesOwnIdentity: boolean;

  constructor(
    { code, message, why, hint, details }: BzzzError,
    entry: Entry,
    usesOwnIdentity: boolean,
  ) {
    super(code, message, {
      details,
      ...(why !== undefined && { why }),
      hint: usesOwnIdentity
        ? `it was signed with this host's identity, so shut down any restored copy of this host. Only if this host itself signed it and has an older disk since: ${hint}`
        : hint,
    });
    this.entry = entry;
    this.usesOwnIdentity = usesOwnIdentity;
  }

  /** The new voters, who all signed the entry. */
  get voters(): readonly PeerId[] {
    const { change } = this.entry.body;
    return change.kind === 'recover' ? change.voters : [];
  }
}

/** Returns the error for a recovery without consent, including the command that gives consent. */
export function unconfirmed(
  epoch: Epoch,
  change: RecoverChange,
  rollback: Omit<RecoverArguments, 'voters'> = {},
): BzzzError {
  const command = recoverCommand({ ...rollback, voters: change.voters });
  return new BzzzError(
    'RECOVERY_UNCONFIRMED',
    `roster entry ${epoch} is a recovery that has not been confirmed on this host`,
    {
      why: `the recovery replaces the voters with ${change.voters.join(', ')} without a quorum of the previous voters`,
      hint: `to accept the recovery, run \`${command}\` on this host`,
      details: { epoch, voters: change.voters },
    },
  );
}

export const RESTORE_TO_REJOIN =
  'to rejoin a running cluster, stop the daemon and run `bzzz snapshot restore` again with --force and without --hosts';

/** Returns the error for a recovery that was completed before this host was restored. */
export const alreadyRecovered = (epoch: Epoch): BzzzError =>
  new BzzzError('RECOVERY_UNCONFIRMED', 'the cluster was already recovered from this snapshot', {
    why: 'another host still runs the result of an earlier restore',
    hint: `restore that host again too; or, ${RESTORE_TO_REJOIN}`,
    details: { epoch },
  });
