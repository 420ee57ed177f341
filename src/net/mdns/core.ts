/**
 * Decides when to ask for other hosts by mDNS, and when to answer, as a pure function. `mdns.ts`
 * runs its effects. A *link* is one interface and address family; each has times of its own.
 * Numbers in brackets are sections of RFC 6762.
 *
 * | input                              | question on a link             | answer on a link   |
 * | ---------------------------------- | ------------------------------ | ------------------ |
 * | links: a new one                   | begin, if a member is missing  | two, unasked [8.3] |
 * | links without a known one          | forget the link                | forget the link    |
 * | missing: one more than before      | begin anew on all links        |                    |
 * | missing: nobody                    | fall silent                    |                    |
 * | asked by one that misses this host |                                | after 20 to 120 ms |
 * | asked what this host would ask     | mostly counts as its own [7.3] |                    |
 * | asked, more known ones follow      |                                | after 0.4 to 0.5 s |
 * | knows: the asker knows this host   |                                | not for this asker |
 * | time of the question               | ask; wait twice as long [5.2]  |                    |
 * | time of the answer                 |                                | one for all askers |
 *
 * A link never carries two questions or two answers of this host within one second [5.2, 6].
 * @module
 */
import type { Step } from '../../base/machine-runner.ts';

type LinkId = string;

interface Link {
  /** Until then, this host leaves the word to others; monotonic time in ms. */
  readonly opensAt: number;
  /** Monotonic time in ms of the next question; infinite while nobody is missing. */
  readonly askAt: number;
  /** From that question until the one after it. */
  readonly intervalMs: number;
  /** When this host, or another in its place, last asked. */
  readonly askedAt: number;
  /** Address of an asker -> when its answer is due. */
  readonly askers: ReadonlyMap<string, number>;
  readonly answeredAt: number;
  /** Answers that are still to be sent without a question. */
  readonly unasked: number;
  readonly announceAt: number;
}

export interface MdnsState {
  readonly links: ReadonlyMap<LinkId, Link>;
  readonly missing: ReadonlySet<string>;
}

/** An input without its time. */
export type MdnsEvent =
  | {
      readonly type: 'links';
      /** All present links, each with the time in ms that it leaves to others. */
      readonly links: ReadonlyMap<LinkId, number>;
    }
  /** All members that this host looks for. */
  | { readonly type: 'missing'; readonly peers: readonly string[] }
  | {
      readonly type: 'asked';
      readonly link: LinkId;
      readonly from: string;
      /** Whether the asker knows this host. */
      readonly knowsMe: boolean;
      /** Whether this host would ask for the same: it knows all that the asker knows. */
      readonly same: boolean;
      /** Whether more packets with known hosts follow. */
      readonly truncated: boolean;
    }
  /** A following packet says that the asker knows this host. */
  | { readonly type: 'knows'; readonly link: LinkId; readonly from: string }
  | { readonly type: 'tick' };

/** Times are monotonic, in ms. */
type MdnsInput = MdnsEvent & { readonly now: number };

export type MdnsEffect =
  | { readonly type: 'ask' | 'answer'; readonly link: LinkId }
  /** Send a `tick` at this time; replaces an earlier `wake`. */
  | { readonly type: 'wake'; readonly at: number };

export interface MdnsDeps {
  /** A random number, 0 <= x < 1. */
  readonly chance: () => number;
}

const NEVER = Number.POSITIVE_INFINITY;
const SECOND_MS = 1_000;
/** Longest time between two questions [5.2]. */
export const LONGEST_MS = 3_600_000;
/** Delay of a first question and of an answer, so that hosts do not speak all at once [5.2, 6]. */
const DELAY_MS = { least: 20, spread: 100 } as const;
/** Delay of an answer if the asker's list of known hosts goes on in another packet [7.2]. */
const TRUNCATED_MS = { least: 400, spread: 100 } as const;
/**
 * Share of equal questions by others that count as this host's own. Not all: another's questions
 * may reach hosts that this one's do not, and the reverse.
 */
const YIELDED = 0.75;
/** Askers of one link that are told apart; the others share one answer. */
const ASKERS = 32;

export const emptyMdns: MdnsState = { links: new Map(), missing: new Set() };

/** Applies one input, then does all that is due. */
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
  // Only a question that is nearly due: otherwise intervals would double without any question.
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

/** At least twice as long; a little more by chance, so that hosts that began together spread. */
const longer = (ms: number, deps: MdnsDeps): number =>
  Math.min(LONGEST_MS, ms * (2 + deps.chance() / 5));

const answerAt = (link: Link): number =>
  Math.max(Math.min(link.announceAt, ...link.askers.values()), link.answeredAt + SECOND_MS);

const wait = (delay: { readonly least: number; readonly spread: number }, deps: MdnsDeps): number =>
  delay.least + deps.chance() * delay.spread;
