/**
 * Corrupts each position of every vector that a signer checks (rule 12). A check that skipped some
 * positions would still produce valid signatures, but would let a peer probe Δ or β.
 */
import { describe, expect, it } from 'vitest';
import { scalarBytes } from '../../../src/base/bytes.ts';
import type { Random } from '../../../src/base/ports.ts';
import { CURVES } from '../../../src/threshold/dkls/curves.ts';
import {
  EXTENSION,
  type ExtensionMessage,
  extendAsReceiver,
  extendAsSender,
  OTS,
} from '../../../src/threshold/dkls/extension.ts';
import { BASE_OTS, OtSetup, SEED_BYTES } from '../../../src/threshold/dkls/ot-setup.ts';
import { VOLE, Vole } from '../../../src/threshold/dkls/vole.ts';
import { LIMBS } from '../../../src/threshold/groups/accumulator.ts';
import { dealSetups, flip, must, random } from './parties.ts';

const context = random.bytes(32);
const filled = (byte: number): Random => ({ bytes: (length) => new Uint8Array(length).fill(byte) });
const range = (length: number): number[] => [...Array(length).keys()];

/** Returns the offset of one byte in each element of a vector. Its place in the element rotates. */
const offsets = (length: number, elementBytes: number): number[] =>
  range(length / elementBytes).map((k) => k * elementBytes + (k % elementBytes));

describe('the check of the extension', { timeout: 120_000 }, () => {
  /** Checks with a copy of the setup, because a failure erases it. */
  function accepts(sender: OtSetup, message: ExtensionMessage): boolean {
    const copy = new OtSetup(sender.id, structuredClone(sender.secrets()));
    return extendAsSender(copy, context, message) !== undefined || copy.isUsable;
  }

  it('detects different choices in each column', () => {
    const [sender, receiver] = dealSetups(1, 2, filled(0xff));
    const secrets = receiver.secrets();
    const acceptsSeeds = (seeds: Uint8Array): boolean => {
      const setup = new OtSetup(receiver.id, { ...secrets, seeds: [secrets.seeds[0], seeds] });
      return accepts(sender, extendAsReceiver(setup, context, random).message);
    };
    const [, seeds] = secrets.seeds;
    expect(acceptsSeeds(seeds)).toBe(true);
    expect(range(BASE_OTS).filter((i) => acceptsSeeds(flip(seeds, i * SEED_BYTES)))).toEqual([]);
  });

  it.each([
    ['salt', 1, 0xff],
    // With Δ = 0 the sender uses no column of the matrix, so only the challenge can detect a change.
    ['matrix', EXTENSION.matrix / BASE_OTS, 0x00],
    ['choiceSum', 1, 0xff],
    ['columnSums', 4, 0xff],
  ] as const)('detects a change to each element of %s', (name, elementBytes, delta) => {
    const [sender, receiver] = dealSetups(1, 2, filled(delta));
    const { message } = extendAsReceiver(receiver, context, random);
    expect(accepts(sender, message)).toBe(true);
    const missed = offsets(EXTENSION[name], elementBytes).filter((at) =>
      accepts(sender, { ...message, [name]: flip(message[name], at) }),
    );
    expect(missed).toEqual([]);
  });
});

describe('the check of the multiplication', { timeout: 120_000 }, () => {
  /** Runs the sender. The receiver's pads are hashed only once, and a test may replace them. */
  function multiplication(choices: number) {
    const { name, Fn, scalars } = CURVES.p256;
    const vole = new Vole(name, Fn.ORDER, scalars);
    const [sender, receiver] = dealSetups(1, 2, random);
    const { ots, message: extension } = extendAsReceiver(receiver, context, filled(choices));
    const rows = must(extendAsSender(sender, context, extension));
    const { message } = vole.send(context, rows, [scalarBytes(3n), scalarBytes(5n)], random);
    const pads = vole.pads(context, ots.rows);
    const accepts = (received = message, ownPads = pads.slice()): boolean => {
      vole.pads = () => ownPads;
      return vole.receive(context, ots, received) !== undefined;
    };
    expect(accepts()).toBe(true);
    return { message, pads, accepts };
  }

  // To the receiver, a changed pad equals a changed input for which the sender recomputed θ and μ.
  it('detects a different input in each scalar of each row', () => {
    const { message, pads, accepts } = multiplication(0xff);
    const missed = offsets(OTS * 3 * LIMBS, LIMBS).filter((at) =>
      accepts(message, pads.with(at, must(pads[at]) ^ 1)),
    );
    expect(missed).toEqual([]);
  });

  it.each([
    // With β = 0 the receiver uses no correction, so only the challenge can detect a change.
    ['corrections', 32, 0x00],
    ['maskSum', 1, 0xff],
    ['checkHash', 1, 0xff],
  ] as const)('detects a change to each element of %s', (name, elementBytes, choices) => {
    const { message, accepts } = multiplication(choices);
    const missed = offsets(VOLE[name], elementBytes).filter((at) =>
      accepts({ ...message, [name]: flip(message[name], at) }),
    );
    expect(missed).toEqual([]);
  });
});
