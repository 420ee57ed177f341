/** A signer's draws must differ between attempts even if its random generator fails (rule 20). */
import { describe, expect, it } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import type { Random } from '../../../src/base/ports.ts';
import { toBigInt, unpack } from '../../../src/threshold/dkls/bytes.ts';
import { CURVES } from '../../../src/threshold/dkls/curves.ts';
import { ROUND_1, ROUND_2, type SigningParameters } from '../../../src/threshold/dkls/signer.ts';
import { dealSetups, Hosts, must, random, randomKey, run, runRound } from './parties.ts';

const stuck: Random = { bytes: (length) => new Uint8Array(length).fill(7) };

describe.each(Object.values(CURVES))('with stuck random generators on $name', (curve) => {
  const { Fn } = curve;
  const key = randomKey(curve, 2);
  const hosts = new Hosts(dealSetups, stuck);

  it('two signatures do not reveal the private key', () => {
    const sign = (digest: Uint8Array) => ({
      h: toBigInt(digest),
      ...run(hosts.begin(key, [1, 2], digest)),
    });
    const [a, b] = [sign(random.bytes(32)), sign(random.bytes(32))];
    // Solve s = (h + rx)/k for a common k. Normalization may have negated either s.
    const guesses = [b.s, -b.s].map((s) =>
      Fn.div(Fn.create(s * a.h - a.s * b.h), Fn.create(a.r * (a.s - s))),
    );
    expect(guesses).not.toContain(key.shareOf(0));
    expect(a.r).not.toBe(b.r);
  });

  interface Change extends Partial<SigningParameters> {
    readonly share?: bigint;
    readonly source?: Random;
  }

  /** Returns those fields of signer 1's messages that depend only on its own draws. */
  function drawnFields({ share = key.shareOf(1), source, ...change }: Change): string[] {
    const { signers: indices = [1, 2] } = change;
    const peer = must(indices[1]);
    const parameters = { ...hosts.begin(key, indices, new Uint8Array(32)).parameters, ...change };
    const signers = new Map([
      [1, hosts.signer(parameters, 1, share, source)],
      [peer, hosts.signer(parameters, peer, key.shareOf(peer))],
    ]);
    const first = runRound({ parameters, signers }, 1);
    const second = runRound({ parameters, signers }, 2, first);
    const { zeroSeed, salt } = unpack(ROUND_1, first.get(1)?.get(peer));
    const { noncePoint, opening, maskShift } = unpack(ROUND_2, second.get(1)?.get(peer));
    return [zeroSeed, salt, noncePoint, opening, maskShift].map(toHex);
  }

  it('only an identical attempt repeats its draws', () => {
    expect(drawnFields({})).toEqual(drawnFields({}));
  });

  it.each<[string, Change]>([
    ['digest', { digest: random.bytes(32) }],
    ['attempt id', { attemptId: random.bytes(32) }],
    ['tweak', { tweak: 1n }],
    ['set of signers', { signers: [1, 3] }],
    ['share', { share: 5n }],
    ['generator', { source: random }],
  ])('no draw repeats with another %s', (_, change) => {
    const fields = [...drawnFields({}), ...drawnFields(change)];
    expect(new Set(fields).size).toBe(fields.length);
  });
});
