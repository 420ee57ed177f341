/**
 * A change of a key's terms that somebody asked for, from the request to the certificate, as one
 * host sees it. Pure; desk.ts acts on what follows.
 *
 * | state  | event                                              | next   |
 * | ------ | -------------------------------------------------- | ------ |
 * | open   | operators on threshold-many holders have consented | agreed |
 * | open   | 24 h, or too few holders are left who did not deny | over   |
 * | agreed | the certificate has the terms                      | done   |
 * | agreed | consents ended before new shares were dealt        | open   |
 * | any    | other terms are in force                           | over   |
 *
 * Only `done` and `over` are final. The state is never stored: it follows from the consents and
 * denials of the operators, the key as it is known here, the roster and the clock.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import {
  appliesTo,
  CLOCK_TOLERANCE_MS,
  CONSENT_TTL_MS,
  type Consent,
  type DecodedChange,
  type Denial,
  persistentHolders,
} from '../certificate/consents.ts';
import { sameHolders, sameKeyConfig, samePeers } from '../key-config.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { KeyConfig } from '../types.ts';

/** A change with the consents and denials of operators. */
export interface PendingChange {
  readonly change: DecodedChange;
  /** The terms that it replaces. */
  readonly before: KeyConfig;
  /** When this host learned of it, by its wall clock. */
  readonly sinceMs: number;
  /** The host that asked: the first to consent, otherwise the host that sent the change. */
  readonly opener: PeerId;
  /** Times of denials from before the change was asked for again; those no longer count. */
  readonly past: ReadonlyMap<PeerId, number>;
  readonly consents: ReadonlyMap<PeerId, Consent>;
  /** The consents when there were last enough of them; some may have been withdrawn since. */
  readonly given: ReadonlyMap<PeerId, Consent>;
  readonly denials: ReadonlyMap<PeerId, Denial>;
  /** How many statements of each host have counted since this host started. */
  readonly counted: ReadonlyMap<PeerId, number>;
}

/** The fields of a change without any consent or denial. */
export const noStatements = (): Omit<
  PendingChange,
  'change' | 'before' | 'sinceMs' | 'opener'
> => ({
  past: new Map(),
  consents: new Map(),
  given: new Map(),
  denials: new Map(),
  counted: new Map(),
});

/** The state of a change. */
export type Progress =
  /** @property needs the number of consents that are missing. */
  | { readonly state: 'open'; readonly waitingFor: readonly PeerId[]; readonly needs: number }
  /** @property consents of exactly threshold-many holders, the same on every host that has all. */
  | { readonly state: 'agreed'; readonly consents: readonly Consent[] }
  | { readonly state: 'done' }
  | { readonly state: 'over'; readonly reason: string };

/** @returns undefined unless enough have consented. */
export const agreedBy = (progress: Progress): readonly Consent[] | undefined =>
  progress.state === 'agreed' ? progress.consents : undefined;

/** What a change is checked against. */
export interface World {
  readonly isMember: (peer: PeerId) => boolean;
  /** Wall clock. */
  readonly nowMs: number;
  /** The largest difference between the clocks of two hosts, in ms. @default 0 */
  readonly toleranceMs?: number;
}

type KeyNow = Pick<KeyEntry, 'key' | 'changeCount' | 'retirement'>;

const isInForce = ({ terms, number }: DecodedChange, now: KeyNow): boolean =>
  terms === null
    ? now.retirement !== undefined
    : now.changeCount >= number && sameKeyConfig(terms, now.key);

/** Consents that count when this host acts on them, in the order of the key's parties. */
function valid(
  { change, consents }: Pick<PendingChange, 'change' | 'consents'>,
  { key }: KeyNow,
  { isMember, nowMs, toleranceMs = 0 }: World,
): readonly Consent[] {
  return persistentHolders(key).flatMap((peer) => {
    const consent = consents.get(peer);
    const counts =
      consent?.change === change.id && isMember(peer) && consent.untilMs + toleranceMs > nowMs;
    return counts ? [consent] : [];
  });
}

/** @param now the key as it is known here. */
export function progressOf(pending: PendingChange, now: KeyNow, world: World): Progress {
  const { change, denials, sinceMs } = pending;
  const { key, changeCount: changes, retirement } = now;
  if (isInForce(change, now)) return { state: 'done' };
  if (retirement !== undefined) return { state: 'over', reason: 'the key was retired' };
  if (!appliesTo(change, key.keyId, changes, key)) {
    return { state: 'over', reason: 'the key has other terms since; ask again' };
  }
  const consents = valid(pending, now, world);
  if (consents.length >= key.threshold) {
    return { state: 'agreed', consents: consents.slice(0, key.threshold) };
  }
  const open = persistentHolders(key).filter((peer) => !denials.has(peer));
  if (open.length < key.threshold) return { state: 'over', reason: denialsText(pending) };
  if (world.nowMs - sinceMs >= CONSENT_TTL_MS) {
    return { state: 'over', reason: 'too few operators consented within a day' };
  }
  const said = new Set(consents.map(({ by }) => by));
  return {
    state: 'open',
    needs: key.threshold - consents.length,
    waitingFor: open.filter((peer) => !said.has(peer) && world.isMember(peer)),
  };
}

function denialsText({ denials }: PendingChange): string {
  const reasons = [...denials.values()].map(
    ({ by, reason }) => `${by}${reason === '' ? '' : `: ${reason}`}`,
  );
  return `denied by ${reasons.join('; ')}`;
}

/**
 * Least time between two statements of one host about one change, in ms: each goes to everybody.
 */
const GAP_MS = 10_000;
/** Statements of one host that count: it chooses their times itself. */
const STATEMENTS_MAX = 64;

/** The time of a host's latest statement; undefined for a host that made none. */
const lastOf = ({ consents, denials, past }: PendingChange, by: PeerId): number | undefined =>
  consents.get(by)?.timeMs ?? denials.get(by)?.timeMs ?? past.get(by);

/**
 * The time for a host's next statement: after the last one, whatever its clock says.
 * @throws BUSY when the others would ignore it.
 */
export function timeAfter(pending: PendingChange, by: PeerId, nowMs: number): number {
  if ((pending.counted.get(by) ?? 0) >= STATEMENTS_MAX) {
    throw new BzzzError('BUSY', `this host has answered ${STATEMENTS_MAX} times`, {
      why: 'the others hear no more answers of it to this change',
      hint: 'a change ends a day after it was asked for',
    });
  }
  return Math.max(nowMs, (lastOf(pending, by) ?? -GAP_MS) + GAP_MS);
}

/** Whether a host consented so recently that another consent would change nothing. */
export const consentedLately = ({ consents }: PendingChange, by: PeerId, nowMs: number): boolean =>
  (consents.get(by)?.timeMs ?? -Infinity) > nowMs - CLOCK_TOLERANCE_MS;

/** Adds consents and denials to a change; the latest one of each host counts. */
export function withStatements(
  pending: PendingChange,
  { consents = [], denials = [] }: { consents?: readonly Consent[]; denials?: readonly Denial[] },
): PendingChange {
  let now = pending;
  for (const statement of [...consents, ...denials]) {
    const last = lastOf(now, statement.by);
    if (last !== undefined && statement.timeMs < last + GAP_MS) continue;
    const counted = (now.counted.get(statement.by) ?? 0) + 1;
    if (counted > STATEMENTS_MAX) continue;
    const yes = new Map(now.consents);
    const no = new Map(now.denials);
    yes.delete(statement.by);
    no.delete(statement.by);
    if ('reason' in statement) no.set(statement.by, statement);
    else yes.set(statement.by, statement);
    const given = yes.size < now.before.threshold ? now.given : yes;
    const counts = new Map(now.counted).set(statement.by, counted);
    now = { ...now, consents: yes, given, denials: no, counted: counts };
  }
  return now;
}

/** Consents that are newer than every known statement of their authors. */
export const newConsents = (
  ended: PendingChange,
  consents: readonly Consent[],
): readonly Consent[] =>
  consents.filter((consent) => withStatements(ended, { consents: [consent] }) !== ended);

/** The same change asked for again after its end: operators who denied it are asked again. */
export const again = (ended: PendingChange, opener: PeerId, sinceMs: number): PendingChange => {
  const denied = [...ended.denials.values()].map(({ by, timeMs }) => [by, timeMs] as const);
  return {
    ...ended,
    opener,
    sinceMs,
    given: ended.consents,
    denials: new Map(),
    past: new Map([...ended.past, ...denied]),
  };
};

/**
 * Whether a change gives the key to these holders. Other rules alone need no new shares, so they
 * take effect without a dealing.
 */
export function givesKeyTo(
  { change }: Pick<PendingChange, 'change'>,
  { key, changeCount: changes }: KeyNow,
  next: Pick<KeyConfig, 'threshold' | 'parties' | 'requesters'>,
): boolean {
  const { terms } = change;
  if (terms === null || sameHolders(terms, key)) return false;
  if (!appliesTo(change, key.keyId, changes, key)) return false;
  return sameHolders(terms, next) && samePeers(terms.requesters, next.requesters);
}

/**
 * The consents on which shares may have been dealt. They count for the certificate even if they
 * were withdrawn, ran out, or their authors left since: every party checked them before it took
 * part.
 * @returns undefined when there were never enough at one time.
 */
export function dealtUpon({ before, given }: PendingChange): readonly Consent[] | undefined {
  const said = persistentHolders(before).flatMap((peer) => given.get(peer) ?? []);
  return said.length < before.threshold ? undefined : said.slice(0, before.threshold);
}
