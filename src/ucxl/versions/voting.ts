/**
 * This host as a voter on conditional writes: it reads what stands here, and claims.ts decides.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { taggedHash, toHex, utf8Bytes } from '../../base/bytes.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { Clock } from '../../base/ports.ts';
import { type Claim, type ClaimInput, type Reply, standingOf, stepClaim } from './claims.ts';
import type { VersionStore } from './store.ts';
import { areTwins, type Version } from './version.ts';
import { type Claimed, type ClaimWish, SHOWN } from './wire.ts';

export interface VotingDeps {
  readonly store: VersionStore;
  readonly clock: Clock;
  /** By the roster, in its order. */
  readonly voters: () => readonly PeerId[];
  /** Whether a host is connected, or is this one. */
  readonly isThere: (peer: PeerId) => boolean;
  /** Brings a version of a host here, and what it was built on, if that takes a moment only. */
  readonly bring: (peer: PeerId, id: VersionId) => Promise<void>;
  /** Whether this host can say for a majority what stands at an address. */
  readonly knows: (at: string) => Promise<boolean>;
  /** Whether the disk of this host may have forgotten what it said, so that it must say nothing. */
  readonly isSilent: () => boolean;
}

/** A claim that was forgotten costs its writer this voter's word, and nothing else. */
const CLAIMS = 4_096;

/** Claims of voters under another roster have other keys, so they count for nothing. */
const keyOf = (voters: string, at: string, old: string | null | undefined): string =>
  `${voters}/${old ?? at}`;

/** What both sides compare before they count votes. */
export const hashOfVoters = (voters: readonly PeerId[]): string =>
  toHex(taggedHash('ucxl/version/voters', ...voters.map(utf8Bytes)));

/** Remembers claims in memory only. */
export class Voting {
  readonly #deps: VotingDeps;
  readonly #claims = new BoundedMap<string, Claim>(CLAIMS);
  /** So that the end of a write comes after its claim. */
  readonly #turns = new KeyQueue();

  constructor(deps: VotingDeps) {
    this.#deps = deps;
  }

  /** @throws INVALID_ADDRESS; DISK_FAILED. */
  async answer(by: PeerId, wish: ClaimWish): Promise<Claimed> {
    const { voters, isSilent } = this.#deps;
    if (wish.voters !== hashOfVoters(voters())) return { answer: 'voters', by: null, versions: [] };
    if (!wish.ends && isSilent()) return { answer: 'silent', by: null, versions: [] };
    const key = keyOf(wish.voters, wish.at, wish.old);
    return this.#turns.run(key, () => this.#answer(key, by, wish));
  }

  async #answer(key: string, by: PeerId, { at, seq, id, old, ends }: ClaimWish): Promise<Claimed> {
    if (ends) {
      this.#step(key, { type: 'end', by, id });
      return { answer: 'yes', by: null, versions: [] };
    }
    if (!(await this.#knows(by, at, old))) return { answer: 'behind', by: null, versions: [] };
    const first = await this.#first(at, seq, id);
    const open = await this.#deps.store.newest(at, SHOWN);
    const here = standingOf(
      { id, old },
      first,
      open.map((version) => version.id),
    );
    const before = this.#claims.get(key);
    if (before !== undefined && !this.#deps.isThere(before.by)) {
      this.#step(key, { type: 'end', by: before.by });
    }
    const reply = this.#step(key, { type: 'claim', by, id, here, now: this.#deps.clock.now() });
    if (reply === 'claimed') return { answer: reply, by: before?.by ?? null, versions: [] };
    if (reply === 'yes') return { answer: reply, by: null, versions: [] };
    return { answer: 'other', by: null, versions: open.map(({ envelope }) => envelope) };
  }

  /** Whether this voter stands for a version, which is on its disk. @throws DISK_FAILED. */
  async holds({ id, at, seq, parents }: Version): Promise<boolean> {
    if (this.#deps.isSilent()) return false;
    const key = keyOf(hashOfVoters(this.#deps.voters()), at, parents[0]);
    // Most versions were never claimed, and need no look at the disk.
    if (this.#claims.get(key)?.id !== id) return false;
    const isFirst = (await this.#first(at, seq, id)) === id;
    return this.#step(key, { type: 'arrived', id, isFirst }) === 'held';
  }

  /** Whether the version that is to be replaced is here; or, for none, all that stands there. */
  async #knows(by: PeerId, at: string, id: VersionId | null): Promise<boolean> {
    const { store, bring, knows } = this.#deps;
    if (id === null) return knows(at);
    if (await store.has(id)) return true;
    await bring(by, id);
    return store.has(id);
  }

  /** Which version with that number came here first: `id`, if it was a twin of that one. */
  async #first(at: string, seq: number, id: VersionId): Promise<VersionId | undefined> {
    const { store } = this.#deps;
    const first = await store.first(at, seq);
    if (first === undefined || first.id === id) return first?.id;
    const version = await store.version(id);
    return version !== undefined && areTwins(first, version) ? id : first.id;
  }

  #step(key: string, input: ClaimInput): Reply {
    const { state, reply } = stepClaim(this.#claims.get(key), input);
    if (state !== undefined) this.#claims.set(key, state);
    return reply;
  }
}
