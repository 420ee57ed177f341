/**
 * A pure state machine that schedules mDNS queries and responses. A link is one interface and
 * address family, and has its own timers. Numbers in brackets are sections of RFC 6762.
 *
 * | Input | Queries | Responses |
 * | --- | --- | --- |
 * | a link appears | start if a member is missing | two unsolicited [8.3] |
 * | a link disappears | stop | stop |
 * | another member goes missing | restart on all links | |
 * | no member is missing | stop | |
 * | query that does not list this host | | after 20 to 120 ms |
 * | query equal to our own | usually suppress ours [7.3] | |
 * | truncated query | | after 400 to 500 ms |
 * | continuation that lists this host | | cancel for that querier |
 * | query timer fires | send, double the interval [5.2] | |
 * | response timer fires | | one for all queriers |
 *
 * This host sends at most one query and one response per second on each link [5.2, 6].
 * @module
 */
import type { Step } from '../../base/machine-runner.ts';

type LinkId = string;

interface Link {
  /** This host stays silent on the link until this monotonic time, in ms. */
  readonly opensAt: number;
  /** Monotonic time of the next query in ms; infinite while no member is missing. */
  readonly askAt: number;
  /** The interval that follows the next query. */
  readonly intervalMs: number;
  /** When this host last queried, or suppressed its query in favour of another host's. */
  readonly askedAt: number;
  /** Maps each querier's address to the time at which its response is due. */
  readonly askers: ReadonlyMap<string, number>;
  readonly answeredAt: number;
  /** The number of unsolicited responses still to send. */
  readonly unasked: number;
  readonly announceAt: number;
}

export interface MdnsState {
  readonly links: ReadonlyMap<LinkId, Link>;
  readonly missing: ReadonlySet<string>;
}

/** An input without its timestamp. */
export type MdnsEvent =
  | {
      readonly type: 'links';
      /** All current links, each with its initial delay in ms. */
      readonly links: ReadonlyMap<LinkId, number>;
    }
  /** The complete set of members that this host is looking for. */
  | { readonly type: 'missing'; readonly peers: readonly string[] }
  | {
      readonly type: 'asked';
      readonly link: LinkId;
      readonly from: string;
      /** Whether the query lists this host as a known answer. */
      readonly knowsMe: boolean;
      /** Whether it duplicates our own query: we would list all of its known answers too. */
      readonly same: boolean;
      /** Whether the known-answer list continues in further packets. */
      readonly truncated: boolean;
    }
  /** A continuation packet lists this host as a known answer. */
  | { readonly type: 'knows'; readonly link: LinkId; readonly from: string }
  | { readonly type: 'tick' };

/** `now` is monotonic time in ms. */
type MdnsInput = MdnsEvent & { readonly now: number };

export type MdnsEffect =
  | { readonly type: 'ask' | 'answer'; readonly link: LinkId }
  /** Send a `tick` at this time. Replaces any earlier `wake`. */
  | { readonly type: 'wake'; readonly at: number };

export interface MdnsDeps {
  /** Returns a random number in [0, 1). */
  readonly chance: () => number;
}

const NEVER = Number.POSITIVE_INFINITY;
const SECOND_MS = 1_000;
/** The maximum interval between queries [5.2]. */
export const LONGEST_MS = 3_600_000;
/** Random delay before a first query or a response, to avoid synchronized bursts [5.2, 6]. */
const DELAY_MS = { least: 20, spread: 100 } as const;
/** Response delay when the known-answer list continues in another packet [7.2]. */
const TRUNCATED_MS = { least: 400, spread: 100 } as const;
/**
 * The probability that another host's duplicate query suppresses ours. It is below 1 because our
 * queries may reach hosts that theirs do not.
 */
const YIELDED = 0.75;
/** The most queriers tracked per link. Any others share a single entry. */
const ASKERS = 32;

export const emptyMdns: MdnsState = { links: new Map(), missing: new Set() };

/** Applies one input, then fires all timers that are due. */
export function stepMdns(
  state: MdnsState,
  input: MdnsInput,
  deps: MdnsDeps,
): Step<MdnsState, MdnsEffect> {
  const effects: MdnsEffect[] = [];
  const { links, missing } = applied(state, input, deps);
  const after = new Map<LinkId, Link>();
  for (const [id, link] of links) after.set(id, doDue(id, link, input.now, deps, effects));
  const at = Math.min(...[...after.values()].map((link) => Math.min(link.askAt, answerAt(link))));
  if (at < NEVER) effects.push({ type: 'wake', at });
  return { state: { links: after, missing }, effects };
}

function applied(state: MdnsState, input: MdnsInput, deps: MdnsDeps): MdnsState {
  const { links, missing } = state;
  switch (input.type) {
    case 'tick':
      return state;
    case 'links': {
      const fresh = (laterMs: number): Link => newLink(input.now + laterMs, missing.size > 0, deps);
      const present = [...input.links].map(
        ([id, laterMs]) => [id, links.get(id) ?? fresh(laterMs)] as const,
      );
      return { links: new Map(present), missing };
    }
    case 'missing': {
      const peers = new Set(input.peers);
      const isWorse = input.peers.some((peer) => !missing.has(peer));
      if (peers.size > 0 && !isWorse) return { links, missing: peers };
      const change = (link: Link): Link =>
        isWorse ? beginAsking(link, input.now, deps) : { ...link, askAt: NEVER };
      return { links: new Map([...links].map(([id, link]) => [id, change(link)])), missing: peers };
    }
    case 'asked':
    case 'knows': {
      const link = links.get(input.link);
      if (link === undefined) return state;
      const after = input.type === 'asked' ? heard(link, input, deps) : without(link, input.from);
      return { links: new Map(links).set(input.link, after), missing };
    }
  }
}

function newLink(opensAt: number, isMissing: boolean, deps: MdnsDeps): Link {
  const link: Link = {
    opensAt,
    askAt: NEVER,
    intervalMs: SECOND_MS,
    askedAt: -NEVER,
    askers: new Map(),
    answeredAt: -NEVER,
    unasked: 2,
    announceAt: opensAt + wait(DELAY_MS, deps),
  };
  return isMissing ? beginAsking(link, opensAt, deps) : link;
}

function beginAsking(link: Link, now: number, deps: MdnsDeps): Link {
  const first = Math.max(now, link.opensAt) + wait(DELAY_MS, deps);
  const askAt = Math.max(first, link.askedAt + SECOND_MS);
  return { ...link, askAt, intervalMs: longer(SECOND_MS / 2, deps) };
}

function heard(
  link: Link,
  input: Extract<MdnsInput, { readonly type: 'asked' }>,
  deps: MdnsDeps,
): Link {
  const { now, from, knowsMe, same, truncated } = input;
  const due = now + wait(truncated ? TRUNCATED_MS : DELAY_MS, deps);
  const asker = link.askers.has(from) || link.askers.size < ASKERS ? from : '';
  const askers = knowsMe
    ? link.askers
    : new Map(link.askers).set(asker, Math.min(due, link.askers.get(asker) ?? NEVER));
  // Suppress only a query that is nearly due, or the interval would grow without any being sent.
  const isNear = link.askAt < NEVER && now - link.askedAt >= link.askAt - now;
  const yields = same && isNear && deps.chance() < YIELDED;
  return { ...link, askers, ...(yields ? askedNow(link, now, deps) : {}) };
}

function without(link: Link, from: string): Link {
  const askers = new Map(link.askers);
  askers.delete(from);
  return { ...link, askers };
}

function doDue(id: LinkId, before: Link, now: number, deps: MdnsDeps, effects: MdnsEffect[]): Link {
  let link = before;
  if (link.askAt <= now) {
    effects.push({ type: 'ask', link: id });
    link = { ...link, ...askedNow(link, now, deps) };
  }
  if (answerAt(link) <= now) {
    effects.push({ type: 'answer', link: id });
    const unasked = Math.max(0, link.unasked - 1);
    const announceAt = unasked > 0 ? now + SECOND_MS : NEVER;
    link = { ...link, askers: new Map(), answeredAt: now, unasked, announceAt };
  }
  return link;
}

const askedNow = (link: Link, now: number, deps: MdnsDeps): Partial<Link> => ({
  askedAt: now,
  askAt: now + link.intervalMs,
  intervalMs: longer(link.intervalMs, deps),
});

/** Doubles the interval, plus jitter so that hosts that started together drift apart. */
const longer = (ms: number, deps: MdnsDeps): number =>
  Math.min(LONGEST_MS, ms * (2 + deps.chance() / 5));

const answerAt = (link: Link): number =>
  Math.max(Math.min(link.announceAt, ...link.askers.values()), link.answeredAt + SECOND_MS);

const wait = (delay: { readonly least: number; readonly spread: number }, deps: MdnsDeps): number =>
  delay.least + deps.chance() * delay.spread;
