/**
 * The preconditions of a write, checked against the heads of its address. Pure.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { IF_VERSION_OPTION, ifVersionOption } from '../../../base/hints.ts';
import { competing, type Version } from '../store/version.ts';

export interface Conditions {
  /**
   * The write fails with CONFLICT unless this version is the only head. Use 0 to require an empty
   * address. At most one such write per version succeeds in the whole cluster. After a tie, it
   * also fails unless `replaces` names the winner.
   */
  readonly ifVersion?: number;
  /**
   * Compare-and-swap for a write that resolves a conflict. The write fails with CONFLICT if it
   * would replace a version that is not listed. No reservation is needed, because a version that
   * this host has not seen remains as a sibling.
   */
  readonly replaces?: readonly Pick<Version, 'seq' | 'pin'>[];
}

/**
 * Returns the latest version if there is a *tie*: a concurrent quorum write has the same number and
 * other content. Reads may have returned either, so the number does not say which a client has seen.
 */
export function winnerOfTie(heads: readonly Version[]): Version | undefined {
  const [latest, rival] = competing(heads);
  if (latest === undefined || rival !== undefined) return undefined;
  return heads.some(({ seq, pin }) => seq === latest.seq && pin !== latest.pin)
    ? latest
    : undefined;
}

/** @throws CONFLICT unless the heads satisfy the write's preconditions. */
export function requireConditions(
  at: string,
  heads: readonly Version[],
  { ifVersion, replaces }: Conditions,
): void {
  requireVersion(at, competing(heads), ifVersion);
  if (replaces === undefined) {
    if (ifVersion === undefined || winnerOfTie(heads) === undefined) return;
    throw new BzzzError('CONFLICT', `version ${ifVersion} of ${at} was written more than once`, {
      why: 'concurrent writes got the same number, so you may have read one that was then replaced',
      hint: 'read the latest version and try again',
      details: conflictDetails(heads),
    });
  }
  const unlisted = competing(heads).find(({ seq, pin }) => {
    return !replaces.some((listed) => listed.seq === seq && listed.pin === pin);
  });
  if (unlisted === undefined) return;
  throw new BzzzError('CONFLICT', `the write would replace version ${unlisted.seq} of ${at}`, {
    why: 'that version is not listed in `replaces`',
    hint: 'read the address again, merge the new version, and retry',
    details: conflictDetails(heads),
  });
}

const conflictDetails = (heads: readonly Version[]) => ({
  newest: heads[0]?.seq ?? 0,
  open: heads.map(({ pin, seq }) => ({ pin, version: seq })),
});

/** @throws CONFLICT unless version `wanted` is the only head. */
function requireVersion(at: string, heads: readonly Version[], wanted: number | undefined): void {
  if (wanted === undefined) return;
  const [latest, other] = heads;
  const now = latest?.seq ?? 0;
  if (now === wanted && other === undefined) return;
  const details = conflictDetails(heads);
  if (other !== undefined) {
    const what = now === wanted ? `version ${now} of ${at} has a conflict` : notLatest(at, wanted);
    throw new BzzzError('CONFLICT', what, {
      why: `the address has ${heads.length} conflicting versions, including the latest`,
      hint: `merge them with \`bzzz edit ${at}\`, or replace them with a write without ${IF_VERSION_OPTION}`,
      details,
    });
  }
  if (wanted === 0 && latest?.pin === null) {
    throw new BzzzError('CONFLICT', `${at} was deleted in version ${now}`, {
      why: 'version 0 matches only an address that has never been written',
      hint: `to create it again, use ${ifVersionOption(now)}`,
      details,
    });
  }
  throw new BzzzError('CONFLICT', notLatest(at, wanted), {
    why: `the latest version is ${now}`,
    hint: 'read the latest version and try again',
    details,
  });
}

/** Version 0 means that the address was expected to be empty. */
const notLatest = (at: string, wanted: number): string =>
  wanted === 0 ? `${at} already exists` : `version ${wanted} is not the latest version of ${at}`;
