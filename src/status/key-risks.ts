/**
 * The risks that follow from the assessment of each key (mpc/redundancy/assessment.ts). Keys with the same
 * problem share one message, so the report stays short with thousands of keys. Pure.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { memoizeLast, memoizeWeak } from '../base/memoize.ts';
import { type Fix, quoting, run, type Warning, warning } from '../base/warning.ts';
import type { WarningId } from '../base/warning-ids.ts';
import { verbsOf } from '../mpc/keys/key-labels.ts';
import { needsConfirmation } from '../mpc/keys/usability.ts';
import { type AssessedHolder, lacksShare } from '../mpc/redundancy/assessment.ts';
import { fallbackText, type Naming, remedyText } from '../mpc/redundancy/remedy-text.ts';
import { reshareCommand } from '../mpc/request-errors.ts';
import type { KeyAvailability } from '../node/key-availability.ts';
import type { RiskFacts, RiskHost } from './risk-facts.ts';
import { ignoreAdvice, keysPhrase, listNames } from './risk-text.ts';

type Keys = readonly KeyAvailability[];

/** A key can be in several lists. */
interface KeysAtRisk {
  readonly unusable: Keys;
  /** Keys that have lost all their spare holders. Includes unusable ones. */
  readonly depleted: Keys;
  /** The depleted keys that can still be used. */
  readonly noSpare: Keys;
  /** Usable keys that never had a spare holder. */
  readonly needAll: Keys;
  readonly badShare: Keys;
  /** Usable keys with a holder that is no longer a member. */
  readonly holderRemoved: Keys;
  readonly retaining: Keys;
  /** Keys with a holder whose share has not been checked. */
  readonly unverified: Keys;
  /** Keys that a snapshot could cover with their current holders and rules, but none does. */
  readonly noSnapshot: Keys;
  /** Keys with a holder that seals to another recovery key, seals nothing, or is not listed. */
  readonly mismatched: Keys;
  readonly unsealed: Keys;
  readonly unlisted: Keys;
}

/** The members that should have a share of the key on disk, but do not. */
const badShares = ({ health }: KeyAvailability): readonly AssessedHolder[] =>
  health?.holders.filter(
    (one) => one.isPersistent && one.problem !== 'removed' && lacksShare(one),
  ) ?? [];

/** Sorts the keys by problem. Memoized, because the webhook and the metrics poll it. */
export const keysAtRisk = memoizeWeak((all: Keys): KeysAtRisk => {
  // An operator who stops a key on this host expects no warning that it cannot be used.
  const inUse = all.filter(
    ({ own, health, spare }) =>
      own !== 'pending' &&
      (own !== 'stopped' || (health && needsConfirmation(health.usability) && spare < 0)),
  );
  const depleted = inUse.filter((key) => key.spare <= 0 && key.holders.length > key.threshold);
  return {
    unusable: inUse.filter(({ spare }) => spare < 0),
    depleted,
    noSpare: depleted.filter(({ spare }) => spare === 0),
    needAll: inUse.filter((key) => key.spare === 0 && key.holders.length === key.threshold),
    badShare: all.filter((key) => badShares(key).length > 0),
    holderRemoved: inUse.filter(
      ({ spare, health }) => spare >= 0 && health?.holders.some((one) => one.problem === 'removed'),
    ),
    retaining: all.filter(({ health }) => health !== undefined && health.retainedFor.length > 0),
    noSnapshot: inUse.filter(
      ({ health, threshold }) =>
        health?.protection?.unlisted.length === 0 &&
        health.snapshot?.isCurrent !== true &&
        health.holders.filter(({ isPersistent }) => isPersistent).length >= threshold,
    ),
    mismatched: all.filter(({ health }) => health?.protection?.mismatched.length),
    unsealed: all.filter(({ health }) => health?.protection?.unsealed.length),
    unlisted: all.filter(({ health }) => health?.protection?.unlisted.length),
    unverified: all.filter(({ health }) =>
      health?.holders.some(({ share }) => share === 'unknown'),
    ),
  };
});

/** A risk has at most this many messages with a remedy, and one more for all other keys. */
const MAX_GROUPS = 3;
/** Healthy holders confirm new shares well within this time. */
const CONFIRM_MS = 60_000;

const cacheOf = memoizeWeak((_keys: Keys) => memoizeLast<readonly Warning[]>());

export function keyRisks(facts: RiskFacts): readonly Warning[] {
  const { keys, hosts, ignored, wallMs, isStarting } = facts;
  const retaining = keysAtRisk(keys).retaining.filter(
    ({ health }) =>
      !isStarting &&
      health &&
      (health.state !== 'healthy' || wallMs - health.sinceMs >= CONFIRM_MS),
  );
  return cacheOf(keys)([JSON.stringify([hosts, ignored]), retaining.length], () => [
    ...holderRisks(facts),
    ...retainedRisks(retaining, facts),
  ]);
}

function holderRisks(facts: RiskFacts): readonly Warning[] {
  const { unusable, badShare, noSpare, needAll } = keysAtRisk(facts.keys);
  const report = (id: WarningId, all: Keys, textOf: (keys: Keys) => string): readonly Warning[] =>
    byRemedy(all, facts).map(({ keys, fix }) => warning(id, textOf(keys), fix));
  const out = [
    ...report(
      'key-cannot-sign',
      unusable,
      (keys) => `${keysPhrase(keys, 'cannot', 'cannot')} ${verbsOf(keys)}`,
    ),
    ...report('key-share', badShare, (keys) => badShareText(keys, facts)),
    ...report(
      'key-no-spare',
      noSpare,
      (keys) => `${keysPhrase(keys, 'has', 'have')} no spare holder`,
    ),
  ];
  const [first] = needAll;
  if (first !== undefined) {
    const who = keysPhrase(needAll, 'needs all of its', 'need all of their');
    out.push(
      warning(
        'key-needs-all',
        `${who} holders to ${verbsOf(needAll)} and cannot tolerate an outage`,
        quoting(
          'add a holder with',
          reshareCommand({ name: first.health?.reference ?? first.name }),
          `, or ${ignoreAdvice(facts, 'key-needs-all')}`,
        ),
      ),
    );
  }
  return out;
}

export const hostNames = (peers: readonly PeerId[], { nameOf }: Naming): string =>
  listNames([...new Set(peers)].map(nameOf).sort());

/** Such as `the share of key ca on attic is damaged`. */
export function badShareText(keys: Keys, naming: Naming): string {
  const bad = keys.flatMap(badShares);
  const conditions = [...new Set(bad.map(({ share }) => share))].sort().join(' or ');
  const hosts = hostNames(
    bad.map(({ peerId }) => peerId),
    naming,
  );
  const [noun, verb] = bad.length === 1 ? ['share', 'is'] : ['shares', 'are'];
  return `the ${noun} of ${keysPhrase(keys, 'on', 'on')} ${hosts} ${verb} ${conditions}`;
}

/** Groups the keys that need the same step on the same hosts. */
export function byRemedy(
  all: Keys,
  facts: RiskFacts,
): readonly { readonly keys: Keys; readonly fix: Fix }[] {
  const groups = [
    ...Map.groupBy(all, ({ health }) => {
      const { action = 'start-host', hosts, on } = health?.remedy ?? {};
      return action === 'start-host' ? action : `${action} ${hosts} ${on}`;
    }).values(),
  ];
  const named = groups.slice(0, MAX_GROUPS).map((keys) => ({ keys, fix: fixFor(keys, facts) }));
  const rest = groups.slice(MAX_GROUPS).flat();
  const fix = run('bzzz key ls', ', and `bzzz key show NAME` for the remedy of each key');
  return rest.length === 0 ? named : [...named, { keys: rest, fix }];
}

function fixFor(keys: Keys, facts: RiskFacts): Fix {
  const { remedy, reference = '' } = keys[0]?.health ?? {};
  if (remedy === undefined || remedy.action === 'start-host') {
    const otherwise = remedy?.otherwise;
    return reviveHolders(keys, facts, {
      remedy: fallbackText(otherwise, reference, facts),
      command: otherwise && remedyText(otherwise, reference, facts).command,
    });
  }
  const { text, command } = remedyText(remedy, reference, facts);
  const isPerKey = keys.length > 1 && command?.startsWith('bzzz key ');
  return { remedy: isPerKey ? `${text}, and likewise for the other keys` : text, command };
}

/** The remedy for holders that are offline or not ready. Only the node knows why they are. */
function reviveHolders(keys: Keys, { hosts }: RiskFacts, fallback: Fix): Fix {
  const states = new Set(
    keys.flatMap((key) => key.holders.map((one) => `${one.peerId} ${one.state}`)),
  );
  const hostsThatAre = (state: 'away' | 'not ready'): readonly RiskHost[] =>
    hosts.filter(({ peerId }) => states.has(`${peerId} ${state}`));
  const away = hostsThatAre('away').filter(({ isTooOld }) => !isTooOld);
  const tooOld = hostsThatAre('away').filter(({ isTooOld }) => isTooOld);
  const unready = hostsThatAre('not ready');
  const steps: string[] = [];
  if (tooOld.length > 0) steps.push(`upgrade ${listNames(tooOld)}`);
  if (unready.length > 0) steps.push(`run \`bzzz doctor\` on ${listNames(unready)} (not ready)`);
  if (away.length > 0) steps.push(`bring ${listNames(away)} back online${fallback.remedy}`);
  const remedy = steps.join(', and ') || 'wait for the other holders to connect';
  if (unready.length > 0) return { remedy, command: 'bzzz doctor' };
  return away.length > 0 ? { ...fallback, remedy } : { remedy };
}

const unconfirmed = (keys: Keys, naming: Naming): string =>
  hostNames(
    keys.flatMap(({ health }) => health?.retainedFor ?? []),
    naming,
  );

export const retainedText = (keys: Keys, host: string, naming: Naming): string =>
  `${host} retains old shares of ${keysPhrase(keys, 'until', 'until')} the new shares are confirmed by ${unconfirmed(keys, naming)}`;

function retainedRisks(retaining: Keys, facts: RiskFacts): readonly Warning[] {
  return byRemedy(retaining, facts).map(({ keys, fix }) => {
    const isExplained = keys.some(({ health }) => health?.remedy !== undefined);
    return warning(
      'key-retained',
      retainedText(keys, 'this host', facts),
      isExplained ? fix : run('bzzz doctor', ` on ${unconfirmed(keys, facts)}`),
    );
  });
}
