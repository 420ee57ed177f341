/**
 * Finds the conditions of a managed CA that need an operator, each with its remedy. Pure. The texts
 * count certificates instead of naming them, because they go into support bundles and chat rooms.
 * @module
 */
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { escapeText } from '../base/escape.ts';
import { isoTime } from '../base/iso-time.ts';
import { type Fix, quoting, run, type Warning, warning } from '../base/warning.ts';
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
  'constraints',
  'restored',
  'list',
  'full',
  'listener',
  'overdue',
] as const;

export interface CaProblem extends Warning {
  readonly kind: (typeof CA_PROBLEMS)[number];
  /** Changes when the problem deserves another notification. */
  readonly occurrence: string;
}

export interface CaFacts {
  readonly key: Pick<ManagedKey, 'keyId' | 'name' | 'ca' | 'isRetired' | 'isAdopted'>;
  readonly chainUntil: number | undefined;
  /** Whether a certificate in the chain has name constraints that are not valid. */
  readonly hasInvalidConstraints: boolean;
  readonly list: ListContent | undefined;
  readonly inventoryFraction: number;
  readonly revocationQuotaFraction: number;
  /** The result of {@link overdueCertificates}. */
  readonly overdue: readonly Entry[];
  /** When this holder last slowed down an ACME client. */
  readonly pacedAt: number | undefined;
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

/** A manual certificate for less than two days is assumed to be for a single use. */
const needsRenewal = ({ source, from, until }: Entry): boolean =>
  source === 'acme' || (source !== 'listener' && until - from >= 2 * DAY_MS);

/** ACME clients identify a certificate by its first name, and keep it when the others change. */
const lineageOf = ({ source, by, names }: Entry): string | undefined =>
  source === 'acme' ? `${by} ${names[0]}` : undefined;

/** What one name's certificates have reached. */
interface Latest {
  expiry: number;
  issuance: number;
  acmeIssuance: number;
}

/** Returns the certificates that should have been renewed, in the order in which they became overdue. */
export function overdueCertificates(
  entries: readonly Entry[],
  revoked: Revocations,
  wallMs: number,
): readonly Entry[] {
  const signed = entries.filter(({ isSigned }) => isSigned);
  const late = signed.filter(
    (one) => !revoked.has(one.serial) && needsRenewal(one) && overdueAt(one) <= wallMs,
  );
  if (late.length === 0) return [];
  const latest = { client: new Map<string, Latest>(), server: new Map<string, Latest>() };
  const lineages = new Map<string | undefined, number>();
  const checked: Entry[] = [];
  // Neither expired certificates nor a few with many names may use up the limit.
  late.sort(
    (a, b) =>
      Number(a.until <= wallMs) - Number(b.until <= wallMs) || a.names.length - b.names.length,
  );
  for (const one of late) {
    if (latest[one.role].size >= MAX_OVERDUE_NAMES) continue;
    for (const name of namesOf(one))
      latest[one.role].set(name, { expiry: 0, issuance: 0, acmeIssuance: 0 });
    if (one.source === 'acme') lineages.set(lineageOf(one), 0);
    checked.push(one);
  }
  for (const one of signed) {
    const isRevoked = revoked.has(one.serial);
    for (const name of namesOf(one)) {
      const known = latest[one.role].get(name);
      if (known === undefined) continue;
      // Revoking a retired server's last certificate must not make the one before it overdue.
      if (one.source === 'acme') known.acmeIssuance = Math.max(known.acmeIssuance, one.from);
      if (isRevoked) continue;
      known.expiry = Math.max(known.expiry, one.until);
      if (needsRenewal(one)) known.issuance = Math.max(known.issuance, one.from);
    }
    const lineage = lineageOf(one);
    if (one.from > (lineages.get(lineage) ?? Infinity)) lineages.set(lineage, one.from);
  }
  // With ACME, the order of issuance counts, because a successor can have a shorter lifetime.
  const isLast = (one: Entry, name: string): boolean => {
    const known = latest[one.role].get(name);
    if (known === undefined || known.acmeIssuance > one.from) return false;
    return one.source === 'acme' ? known.issuance <= one.from : known.expiry <= one.until;
  };
  return checked
    .filter((one) => (lineages.get(lineageOf(one)) ?? 0) <= one.from)
    .filter((one) => namesOf(one).some((name) => isLast(one, name)))
    .sort((a, b) => overdueAt(a) - overdueAt(b));
}

export function caProblems(facts: CaFacts, wallMs: number): readonly CaProblem[] {
  const { key, chainUntil, list, overdue, renewalError, listenerProblem } = facts;
  const { name, ca } = key;
  if (key.isRetired) return [];
  const found: CaProblem[] = [];
  const add = (kind: CaProblem['kind'], text: string, fix: Fix | string, stage = ''): void => {
    found.push({
      kind,
      occurrence: `${key.keyId} ${kind} ${stage}`,
      ...warning(`ca-${kind}`, text, fix),
    });
  };
  if (ca.kind === 'x509') {
    const install = run(`bzzz cert adopt ${name} --ca-cert FILE`);
    const renew =
      ca.root === undefined
        ? run(`bzzz cert ca ${name} --out FILE`, ', and distribute the new root to clients')
        : quoting(
            'have the parent CA sign the output of',
            `bzzz cert request ${name}`,
            `, then ${install.remedy}`,
          );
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
    if (facts.hasInvalidConstraints) {
      // The latest expiry wins, and a faulty host may have withheld an invalid root to send it later.
      // Only the longest lifetime outlasts every earlier root.
      add(
        'constraints',
        `Firefox and rustls reject the certificates of CA ${name}, because its name constraints have an invalid DNS name, such as an IP address`,
        ca.nameConstraints
          ? quoting('run', `bzzz cert ca ${name} --days 7305`, ', and replace the root on clients')
          : quoting(
              'get a chain with valid constraints and a later expiry, and run',
              `bzzz cert adopt ${name} --ca-cert FILE`,
              ', or move to a new CA',
            ),
      );
    }
  }
  if (facts.isWaitingHolder) {
    add(
      'restored',
      `this host signs no revocation list for CA ${name}, because it may lack revocations after a restore or a reshare`,
      quoting(
        'start the other holders, or run',
        'bzzz resume FILE',
        ' with the latest revocation list',
      ),
    );
  }
  const cause = renewalError === undefined ? '' : ` (${escapeText(renewalError)})`;
  const checkHolders = quoting(
    'check the holders with',
    `bzzz key show ${name}`,
    ', and run `bzzz doctor` on each',
  );
  if (list === undefined) {
    // A new CA has no list for a few seconds.
    if (cause !== '') add('list', `CA ${name} has no revocation list${cause}`, checkHolders);
  } else if (wallMs - list.from > WARN_AT.listAgeDays * DAY_MS) {
    const verb = list.until <= wallMs ? 'expired' : 'expires';
    const age = `is ${durationText(wallMs - list.from)} old and ${verb} at ${isoTime(list.until)}`;
    add('list', `the revocation list of CA ${name} ${age}${cause}`, checkHolders, verb);
  }
  const addFull = (what: string, fraction: number, fix: Fix | string): void => {
    const text = `the ${what} of CA ${name} has reached ${Math.floor(100 * fraction)}% of its limit`;
    add('full', text, fix, what);
  };
  if (facts.inventoryFraction >= WARN_AT.quotaFraction) {
    addFull(
      'inventory',
      facts.inventoryFraction,
      quoting(
        'find the busiest requester with',
        `bzzz cert ls --ca ${name}`,
        '; space is freed a week after each expiry',
      ),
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
      quoting(
        'find the requester with',
        `bzzz audit --key ${name}`,
        ', and prepare another user and host for revocations',
      ),
    );
  }
  if (facts.pacedAt !== undefined && wallMs - facts.pacedAt < DAY_MS) {
    add(
      'full',
      `an ACME client of CA ${name} renews too often, and was last slowed down at ${isoTime(facts.pacedAt)}`,
      quoting(
        `find the name with ${CA_LIMITS.acmePace.burst} certificates in`,
        `bzzz cert ls --ca ${name}`,
        ", and correct its client's renewal setting or storage",
      ),
      'pace',
    );
  }
  if (listenerProblem !== undefined) {
    add(
      'listener',
      `this host cannot serve the URL of CA ${name} (${escapeText(listenerProblem)})`,
      quoting('check BZZZ_HTTP_LISTEN, and the URL and the holders in', `bzzz key show ${name}`),
    );
  }
  if (overdue.length > 0) {
    const days = overdue.reduce((most, { until }) => Math.max(most, (until - wallMs) / DAY_MS), 1);
    const renewals = overdue.map(({ source }) =>
      source === 'acme' ? 'its ACME client' : '`bzzz cert renew FILE`',
    );
    add(
      'overdue',
      `CA ${name} has ${counted(overdue.length, 'certificate')} overdue for renewal`,
      run(
        `bzzz cert ls --ca ${name} --expiring ${Math.ceil(days)}d`,
        `, then renew each with ${[...new Set(renewals)].join(' or ')}, or revoke it`,
      ),
      overdue.at(-1)?.serial,
    );
  }
  return found;
}
