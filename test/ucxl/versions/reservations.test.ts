/**
 * Tests the voter's state machine for compare-and-swap reservations: first its transition table,
 * then a randomized simulation in which writers compete to replace one version.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId, VersionId } from '../../../src/base/brands.ts';
import { majority } from '../../../src/roster/entry.ts';
import {
  type LocalStatus,
  localStatusOf,
  RESERVATION_TTL_MS,
  type Reply,
  type Reservation,
  type ReservationInput,
  stepReservation,
} from '../../../src/ucxl/versions/conditional/reservations.ts';
import { createRng, type Rng } from '../../sim/random.ts';

const [ann, bob] = ['ann', 'bob'] as PeerId[] as [PeerId, PeerId];
const [x, y] = ['x', 'y'] as VersionId[] as [VersionId, VersionId];
const claimed: Reservation = { by: ann, id: x, expiresAt: 100 };
const claim = (by: PeerId, id: VersionId, here: LocalStatus, now = 0): ReservationInput => ({
  type: 'claim',
  by,
  id,
  status: here,
  now,
});
const next = (by: PeerId, id: VersionId, now = 0): Reservation => ({
  by,
  id,
  expiresAt: now + RESERVATION_TTL_MS,
});

describe('a voter', () => {
  const cases: readonly (readonly [
    string,
    Reservation | undefined,
    ReservationInput,
    Reply,
    Reservation | undefined,
  ])[] = [
    ['grants the first reservation', undefined, claim(ann, x, 'old'), 'yes', next(ann, x)],
    ['refuses if it has other heads', undefined, claim(ann, x, 'other'), 'other', undefined],
    ['refuses a second host', claimed, claim(bob, y, 'old', 99), 'claimed', claimed],
    [
      'grants it to a second host after the first expires',
      claimed,
      claim(bob, y, 'old', 100),
      'yes',
      next(bob, y, 100),
    ],
    [
      'lets the same host reserve another version',
      claimed,
      claim(ann, y, 'old'),
      'yes',
      next(ann, y),
    ],
    [
      'always grants it for the version that arrived first',
      claimed,
      claim(bob, y, 'new'),
      'yes',
      next(bob, y),
    ],
    [
      'confirms the reserved version',
      claimed,
      { type: 'arrived', id: x, isFirst: true },
      'held',
      claimed,
    ],
    [
      'does not confirm a version that arrived second',
      claimed,
      { type: 'arrived', id: x, isFirst: false },
      'no',
      claimed,
    ],
    [
      'does not confirm an unreserved version',
      claimed,
      { type: 'arrived', id: y, isFirst: true },
      'no',
      claimed,
    ],
    [
      'confirms nothing after a restart',
      undefined,
      { type: 'arrived', id: x, isFirst: true },
      'no',
      undefined,
    ],
    [
      'releases the reservation of a failed write',
      claimed,
      { type: 'end', by: ann, id: x },
      'no',
      { ...claimed, expiresAt: 0 },
    ],
    [
      'releases the reservation of a disconnected host',
      claimed,
      { type: 'end', by: ann },
      'no',
      { ...claimed, expiresAt: 0 },
    ],
    [
      'ignores the release of an earlier write',
      claimed,
      { type: 'end', by: ann, id: y },
      'no',
      claimed,
    ],
    [
      'ignores a release from another host',
      claimed,
      { type: 'end', by: bob, id: x },
      'no',
      claimed,
    ],
  ];
  it.each(cases)('%s', (_, state, input, reply, after) => {
    expect(stepReservation(state, input)).toEqual({ reply, state: after });
  });

  it.each<[string, VersionId | undefined, VersionId[], LocalStatus]>([
    ['the old version alone', undefined, [y], 'old'],
    ['nothing', undefined, [], 'old'],
    ['a sibling of the old version', undefined, [y, 'z' as VersionId], 'other'],
    ['another new version', 'z' as VersionId, ['z' as VersionId], 'other'],
    ['the new version and a descendant', x, ['z' as VersionId], 'new'],
  ])('classifies its local status with %s', (_, first, open, status) => {
    expect(localStatusOf({ id: x, old: y }, first, open)).toBe(status);
  });
});

/** Two versions numbered 1, from the two sides of a partition. Writers replace either one. */
const OLD = ['b1', 'b2'] as VersionId[];
interface NewVersion {
  readonly id: VersionId;
  readonly old: VersionId;
}

/** A bug to inject into the voters. */
type Fault = 'none' | 'confirms two versions' | 'forgets the order';

class Voter {
  /** The stored versions, in arrival order. */
  readonly disk: (NewVersion | VersionId)[] = [];
  reservations = new Map<VersionId, Reservation>();
  readonly #fault: Fault;

  constructor(fault: Fault) {
    this.#fault = fault;
  }

  get #new(): readonly NewVersion[] {
    return this.disk.filter((one) => typeof one !== 'string');
  }

  get #open(): readonly VersionId[] {
    const named = new Set(this.#new.map(({ old }) => old));
    return this.disk
      .map((one) => (typeof one === 'string' ? one : one.id))
      .filter((id) => !named.has(id));
  }

  take(one: NewVersion | VersionId): void {
    if (typeof one !== 'string') this.take(one.old);
    if (!this.disk.includes(one)) this.disk.push(one);
  }

  claim(by: PeerId, created: NewVersion, now: number): boolean {
    const here = localStatusOf(created, this.#new[0]?.id, this.#open);
    return this.#step(created, { type: 'claim', by, id: created.id, status: here, now }) === 'yes';
  }

  send(created: NewVersion): boolean {
    this.take(created);
    const isFirst = this.#new[0] === created || this.#fault === 'forgets the order';
    const reply = this.#step(created, { type: 'arrived', id: created.id, isFirst });
    return reply === 'held' || this.#fault === 'confirms two versions';
  }

  end(by: PeerId, created: NewVersion): void {
    this.#step(created, { type: 'end', by, id: created.id });
  }

  #step({ old }: NewVersion, input: ReservationInput): Reply {
    const { state, reply } = stepReservation(this.reservations.get(old), input);
    if (state !== undefined) this.reservations.set(old, state);
    return reply;
  }
}

class Writer {
  readonly self: PeerId;
  readonly made: NewVersion;
  readonly agreed = new Set<Voter>();
  readonly confirmed = new Set<Voter>();
  isSent = false;

  constructor(rng: Rng, n: number) {
    this.self = `writer ${n}` as PeerId;
    this.made = {
      id: `n${n}` as VersionId,
      old: rng.chance(0.8) ? ('b1' as VersionId) : ('b2' as VersionId),
    };
  }
}

/** @returns the number of writes that succeeded. */
function compete(seed: number, fault: Fault): number {
  const rng = createRng(seed);
  const voters = Array.from({ length: 1 + rng.below(6) }, () => new Voter(fault));
  for (const voter of voters) {
    for (const old of rng.shuffled(OLD)) if (rng.chance(old === 'b1' ? 0.9 : 0.05)) voter.take(old);
  }
  const writers = Array.from({ length: 2 + rng.below(3) }, (_, n) => new Writer(rng, n));
  const wins = ({ size }: ReadonlySet<Voter>) => size >= majority(voters.length);
  const messages: (() => void)[] = [];
  let now = 0;
  /** Sends a message that may be lost, delayed or duplicated. */
  const post = (what: () => void): void => {
    if (rng.chance(0.9)) messages.push(what);
    if (rng.chance(0.05)) messages.push(what);
  };
  const send = ({ made: created, confirmed: holding }: Writer): void => {
    for (const voter of voters) {
      post(() => {
        if (voter.send(created)) post(() => void holding.add(voter));
      });
    }
  };
  const ask = (writer: Writer): void => {
    const { self, made: created, agreed } = writer;
    for (const voter of voters) {
      post(() => {
        if (!voter.claim(self, created, now)) return;
        post(() => {
          agreed.add(voter);
          if (!wins(agreed) || writer.isSent) return;
          writer.isSent = true;
          send(writer);
        });
      });
    }
  };
  for (const writer of writers) ask(writer);
  for (let events = 0; messages.length > 0 && events < 500; events++) {
    now += rng.chance(0.03) ? RESERVATION_TTL_MS : 1;
    if (rng.chance(0.03)) rng.pick(voters).reservations = new Map();
    if (rng.chance(0.02))
      rng.pick(voters).take({ id: `plain ${events}` as VersionId, old: rng.pick(OLD) });
    const writer = rng.pick(writers);
    if (rng.chance(0.02) && !writer.isSent)
      for (const voter of voters) voter.end(writer.self, writer.made);
    // The client retries its request.
    if (rng.chance(0.02)) {
      writer.agreed.clear();
      writer.isSent = false;
      ask(writer);
    }
    messages.splice(rng.below(messages.length), 1)[0]?.();
  }
  return writers.filter(({ confirmed: holding }) => wins(holding)).length;
}

describe('writers that compete to replace one version', () => {
  const runs = (fault: Fault): readonly number[] => {
    const won = [0, 0, 0, 0, 0];
    for (let seed = 1; seed <= 5_000; seed++) {
      const successes = compete(seed, fault);
      won[successes] = (won[successes] ?? 0) + 1;
    }
    return won;
  };

  it('succeed at most once despite message loss, delays and restarts', () => {
    const [, one, ...more] = runs('none');
    expect(more).toEqual([0, 0, 0]);
    expect(one).toBeGreaterThan(1_000);
  });

  it.each<Fault>(['confirms two versions', 'forgets the order'])(
    'would succeed twice if a voter %s',
    (fault) => {
      const [, , ...more] = runs(fault);
      expect(Math.max(...more)).toBeGreaterThan(0);
    },
  );
});
