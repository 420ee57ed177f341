/**
 * Finds the conditions of a managed CA that need an operator, each with its remedy. Pure. The texts
 * count certificates instead of naming them, because they go into support bundles and chat rooms.
 * @module
 */
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { escapeText } from '../base/escape.ts';
import { isoTime } from '../base/iso-time.ts';
import {
  CA_LIMITS,
  DAY_MS,
  type Entry,
  type ListContent,
  type ManagedKey,
  type Revocations,
} from './types.ts';
import { WARN_AT } from './warning-thresholds.ts';

export const CA_PROBLEMS = [
  'certificate',
  'restored',
  'list',
  'full',
  'listener',
  'overdue',
] as const;

export interface CaProblem {
  readonly kind: (typeof CA_PROBLEMS)[number];
  /** Changes when the problem deserves another notification. */
  readonly occurrence: string;
  readonly text: string;
  readonly remedy: string;
}

export interface CaFacts {
  readonly key: Pick<ManagedKey, 'keyId' | 'name' | 'ca' | 'isRetired' | 'isAdopted'>;
  readonly chainUntil: number | undefined;
  readonly list: ListContent | undefined;
  readonly inventoryFraction: number;
  readonly revocationQuotaFraction: number;
  /** The result of {@link overdueCertificates}. */
  readonly overdue: readonly Entry[];
  readonly isWaitingHolder: boolean;
  readonly renewalError: string | undefined;
  readonly listenerProblem: string | undefined;
}

/** For each role. A member's own CA can have millions of names, and the scan blocks the daemon. */
const MAX_OVERDUE_NAMES = 20_000;

/** Renewal is due after two thirds of the lifetime. A timer gets half of the rest to act. */
const overdueAt = ({ from, until }: Entry): number => until - (until - from) / 6;

const namesOf = ({ names, subject }: Entry): readonly string[] =>
  names.length > 0 ? names : [subject];

/**
 * Returns the manual certificates that should have been renewed, in the order in which they became
 * overdue. Those for less than two days are assumed to be for a single use.
 */
export function overdueCertificates(
  entries: readonly Entry[],
  revoked: Revocations,
  wallMs: number,
): readonly Entry[] {
  const issued = entries.filter(({ isSigned, serial }) => isSigned && !revoked.has(serial));
  const late = issued.filter(
    (one) =>
      (one.source === 'manual' || one.source === 'import') &&
      one.until - one.from >= 2 * DAY_MS &&
      overdueAt(one) <= wallMs,
  );
  if (late.length === 0) return [];
  const lastExpiry = { client: new Map<string, number>(), server: new Map<string, number>() };
  const checked: Entry[] = [];
  for (const one of late) {
    if (lastExpiry[one.role].size >= MAX_OVERDUE_NAMES) continue;
    for (const name of namesOf(one)) lastExpiry[one.role].set(name, 0);
    checked.push(one);
  }
  for (const one of issued) {
    const byName = lastExpiry[one.role];
    for (const name of namesOf(one))
      if (one.until > (byName.get(name) ?? Infinity)) byName.set(name, one.until);
  }
  return checked
    .filter((one) => namesOf(one).some((name) => lastExpiry[one.role].get(name) === one.until))
    .sort((a, b) => overdueAt(a) - overdueAt(b));
}

export function caProblems(facts: CaFacts, wallMs: number): readonly CaProblem[] {
  const { key, chainUntil, list, overdue, renewalError, listenerProblem } = facts;
  const { name, ca } = key;
  if (key.isRetired) return [];
  const found: CaProblem[] = [];
  const add = (kind: CaProblem['kind'], text: string, remedy: string, stage = ''): void => {
    found.push({ kind, occurrence: `${key.keyId} ${kind} ${stage}`, text, remedy });
  };
  if (ca.kind === 'x509') {
    const install = `run \`bzzz cert adopt ${name} --ca-cert FILE\``;
    const renew =
      ca.root === undefined
        ? `run \`bzzz cert ca ${name} --out FILE\`, and distribute the new root to clients`
        : `have the parent CA sign the output of \`bzzz cert request ${name}\`, then ${install}`;
    if (chainUntil === undefined)
      add('certificate', `CA ${name} has no certificate`, key.isAdopted ? install : renew);
    else if (chainUntil <= wallMs + WARN_AT.daysUntilExpiry * DAY_MS) {
      const verb = chainUntil <= wallMs ? 'expired' : 'expires';
      add(
        'certificate',
        `the certificate of CA ${name} ${verb} at ${isoTime(chainUntil)}`,
        renew,
        verb,
      );
    }
  }
  if (facts.isWaitingHolder) {
    add(
      'restored',
      `this host signs no revocation list for CA ${name}, because a restore may have undone revocations`,
      'start the other holders, or run `bzzz resume FILE` with the latest revocation list',
    );
  }
  const cause = renewalError === undefined ? '' : ` (${escapeText(renewalError)})`;
  const checkHolders = `check the holders with \`bzzz key show ${name}\`, and run \`bzzz doctor\` on each`;
  if (list === undefined) {
    // A new CA has no list for a few seconds.
    if (cause !== '') add('list', `CA ${name} has no revocation list${cause}`, checkHolders);
  } else if (wallMs - list.from > WARN_AT.listAgeDays * DAY_MS) {
    const verb = list.until <= wallMs ? 'expired' : 'expires';
    const age = `is ${durationText(wallMs - list.from)} old and ${verb} at ${isoTime(list.until)}`;
    add('list', `the revocation list of CA ${name} ${age}${cause}`, checkHolders, verb);
  }
  const addFull = (what: string, fraction: number, remedy: string): void => {
    const text = `the ${what} of CA ${name} has reached ${Math.floor(100 * fraction)}% of its limit`;
    add('full', text, remedy, what);
  };
  if (facts.inventoryFraction >= WARN_AT.quotaFraction) {
    addFull(
      'inventory',
      facts.inventoryFraction,
      `find the busiest requester with \`bzzz cert ls --ca ${name}\`; space is freed a week after each expiry`,
    );
  }
  if (list !== undefined && list.entries.size >= WARN_AT.listEntries(key.isAdopted)) {
    addFull(
      'revocation list',
      list.entries.size / CA_LIMITS.listEntries,
      'move to a new CA with shorter lifetimes, because a full list accepts no revocations',
    );
  }
  if (facts.revocationQuotaFraction >= WARN_AT.quotaFraction) {
    addFull(
      'fullest revocation quota',
      facts.revocationQuotaFraction,
      `find the requester with \`bzzz audit --key ${name}\`, and prepare another user and host for revocations`,
    );
  }
  if (listenerProblem !== undefined) {
    add(
      'listener',
      `this host cannot serve the URL of CA ${name} (${escapeText(listenerProblem)})`,
      `check BZZZ_HTTP_LISTEN, and the URL and the holders in \`bzzz key show ${name}\``,
    );
  }
  if (overdue.length > 0) {
    const days = overdue.reduce((most, { until }) => Math.max(most, (until - wallMs) / DAY_MS), 1);
    add(
      'overdue',
      `CA ${name} has ${counted(overdue.length, 'certificate')} overdue for renewal`,
      `run \`bzzz cert ls --ca ${name} --expiring ${Math.ceil(days)}d\`, then renew each with \`bzzz cert renew FILE\`, or revoke it`,
      overdue.at(-1)?.serial,
    );
  }
  return found;
}
