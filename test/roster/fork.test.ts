/** Forks and false terms by a faulty voter: what the honest hosts report, and the rollback they suggest. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { Signer } from '../../src/base/ports.ts';
import { type Chain, extendChain, truncate } from '../../src/roster/chain.ts';
import { signEndorsement } from '../../src/roster/endorsement.ts';
import type { Change } from '../../src/roster/entry.ts';
import { currentFork, verifyRival } from '../../src/roster/fork.ts';
import { planRestore, rollbackWithout } from '../../src/roster/rollback.ts';
import { runExchange } from '../../src/roster/run-exchange.ts';
import { exhaustionWarnings, forkWarning } from '../../src/status/roster-blocks.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  cyd,
  demote,
  dov,
  entryAfter,
  eve,
  openNode,
  promote,
  recoveryAfter,
  refusalOf,
  remove,
  streamPair,
  type TestNode,
  term,
} from './support.ts';

let time = 0;

/** Returns a next entry that differs from all others. */
function entry(chain: Chain, change: Change, endorsers: Signer[], by: Signer[], ballot = 1) {
  const { clusterId, head: prev } = chain.view;
  const endorsements = endorsers.map((one) => signEndorsement(clusterId, one, { prev, change }));
  const body = { time: ++time, ...(endorsers.length > 0 && { endorsements }) };
  return entryAfter(chain, change, { body, by, ballot });
}
const append = (...args: Parameters<typeof entry>): Chain =>
  extendChain(args[0], [entry(...args)]).chain;

// The founder, ada, is the faulty voter.
const ORDINARY = chainWith([
  admit(ben),
  admit(cyd),
  admit(dov, { noVoter: true }),
  promote(ben),
  promote(cyd),
]);
const BASE = append(ORDINARY, { kind: 'harden' }, [ada, ben], [ada, ben]);
const LEAVE = { ...remove(ada), reason: 'left' } as const;
const leaving = (by: Signer[], ballot = 1): Chain => append(BASE, LEAVE, [ada], by, ballot);
const INVENTED = append(truncate(BASE, 2), remove(cyd), [], [ada]);
const WITHOUT_ADA = {
  fromEpoch: 6,
  voters: [ben.peerId, cyd.peerId, dov.peerId].sort(),
  without: [ada.peerId],
  readmit: [],
};

const host = (signer: Signer, chain: Chain) => openNode(signer, { entries: bytesOf(chain) });
const nameOf = (peer: PeerId): string => (peer === ada.peerId ? 'ada' : 'other');

/** Runs an exchange, and returns the fork that each side then reports. */
async function meet(a: TestNode, b: TestNode) {
  const [left, right] = streamPair(8);
  await Promise.allSettled([
    runExchange(left, { ...a, remote: b.signer.peerId }),
    runExchange(right, { ...b, remote: a.signer.peerId }),
  ]);
  return [a.roster.fork, b.roster.fork] as const;
}
const forksOf = async (ofBen: Chain, ofCyd: Chain) =>
  meet(await host(ben, ofBen), await host(cyd, ofCyd));

describe('two honest hosts on different branches', () => {
  it('M2: name the voter that signed both entries, and suggest one rollback, which ends the fork', async () => {
    const [b, c] = [await host(ben, leaving([ada, ben])), await host(cyd, leaving([ada, cyd]))];
    const fork = { epoch: 7, equivocators: [ada.peerId], rollback: WITHOUT_ADA };
    expect(await meet(b, c)).toMatchObject([fork, fork]);
    const restarted = await openNode(ben, { disk: b.disk });
    expect(await meet(restarted, c)).toMatchObject([fork, fork]);
    for (const { roster } of [restarted, c]) {
      await roster.rollBack(roster.fork!.rollback!, async () => {});
      await roster.extend([recoveryAfter(BASE, [ben, cyd, dov]).bytes]);
      expect(roster.fork).toBeUndefined();
    }
    const [late] = await meet(c, await host(dov, leaving([ada, ben])));
    expect(late).toBeUndefined();
  });

  it('do not blame a voter that signed both entries under different ballots', async () => {
    const fork = { equivocators: [], rollback: WITHOUT_ADA };
    expect(await forksOf(leaving([ada, ben]), leaving([ben, cyd], 2))).toMatchObject([fork, fork]);
  });

  it('both keep out a host that only one branch has removed since', async () => {
    const longer = append(
      append(BASE, admit(eve), [ada, ben], [ada, ben]),
      remove(dov),
      [ada, ben],
      [ada, ben],
    );
    const fork = {
      rollback: {
        ...WITHOUT_ADA,
        voters: [ben.peerId, cyd.peerId].sort(),
        without: [ada.peerId, dov.peerId].sort(),
      },
    };
    expect(await forksOf(longer, leaving([ada, cyd]))).toMatchObject([fork, fork]);
  });

  it.each<[string, Change, Signer[]]>([
    ['exclude a host that one voter could remove alone', remove(dov), []],
    ['undo the hardening', { kind: 'harden' }, [ada, ben]],
  ])('suggest no rollback that would %s', async (_, change, endorsers) => {
    const forks = await forksOf(
      append(ORDINARY, change, endorsers, [ada, ben]),
      append(ORDINARY, demote(ada), [], [ada, cyd]),
    );
    for (const fork of forks)
      expect(forkWarning(fork!, nameOf).command).toContain('--from-epoch EPOCH');
  });

  it('report a fork that the founder hid behind recoveries before they joined', async () => {
    const recovered = (chain: Chain): Chain =>
      extendChain(chain, [recoveryAfter(chain, [ada])], () => true).chain;
    const branch = (name: string): Chain =>
      [ben, cyd].reduce(
        (chain, one) => append(chain, admit(one), [], [ada]),
        recovered(chainWith([admit(eve, { name })])),
      );
    const [ours, theirs] = [branch('office'), branch('cellar')];
    const rivals = new Map([
      [
        cyd.peerId,
        verifyRival(
          ours,
          theirs.links.map((link) => link.entry),
        )!,
      ],
    ]);
    expect(currentFork(ours, ben.peerId, rivals)).toMatchObject({
      epoch: 1,
      equivocators: [ada.peerId],
    });
    expect(currentFork(recovered(ours), ben.peerId, rivals)).toBeUndefined();
  });

  it('stop reporting once the other host has the same roster', async () => {
    const ours = leaving([ada, ben]);
    const b = await host(ben, ours);
    await meet(b, await host(cyd, leaving([ada, cyd])));
    expect(await meet(b, await host(cyd, ours))).toEqual([undefined, undefined]);
  });
});

describe('a faulty host', () => {
  const DEMOTED = append(BASE, demote(cyd), [ben, cyd], [ben, cyd]);
  const GROWN = append(BASE, admit(eve), [ben, cyd], [ben, cyd], 2);

  it.each([
    ['too few signatures', entry(BASE, LEAVE, [ada], [ada])],
    ['too few endorsements', entry(BASE, remove(cyd), [ada], [ada, cyd])],
    ['a recovery of its own', recoveryAfter(BASE, [ada])],
  ])('causes no report with %s', async (_, rival) => {
    const { roster } = await host(ben, GROWN);
    await refusalOf(roster.extend([rival.bytes], 7, ada.peerId));
    expect(roster.fork).toBeUndefined();
  });

  it('only incriminates itself with an entry from its time as the sole voter', async () => {
    const [b, a] = [await host(ben, BASE), await host(ada, INVENTED)];
    const [fork] = await meet(b, a);
    expect(fork?.rollback).toBeUndefined();
    expect(forkWarning(fork!, nameOf)).toMatchObject({
      text: expect.stringContaining('ada signed both'),
      command: `sudo bzzz roster remove ${ada.peerId}`,
    });
    await b.roster.extend([entry(BASE, remove(ada), [ben, cyd], [ben, cyd]).bytes]);
    expect((await meet(b, a))[0]).toBeUndefined();
  });

  it.each([
    ['an admission', append(DEMOTED, admit(eve), [ben, cyd], [ada, ben], 2)],
    ['its demotion', append(DEMOTED, demote(ada), [ben, cyd], [ada, ben], 2)],
  ])('cannot have %s undone with an entry that it held back', async (_, ours) => {
    const heldBack = append(DEMOTED, promote(cyd), [ada, ben], [ada, ben]);
    const [fork] = await meet(await host(ben, ours), await host(ada, heldBack));
    expect(fork).toMatchObject({ epoch: 8, equivocators: [], rollback: undefined });
  });

  it('causes no rollback with a branch that only it has', async () => {
    const b = await host(ben, append(BASE, admit(eve), [ada, ben], [ada, ben]));
    const [fork] = await meet(b, await host(ada, leaving([ada, cyd])));
    expect(fork).toMatchObject({ equivocators: [ada.peerId], rollback: undefined });
  });

  it('cannot hide a real fork behind an older one', async () => {
    const b = await host(ben, append(BASE, admit(eve), [ada, ben], [ada, ben]));
    await meet(b, await host(cyd, leaving([ada, cyd])));
    const [fork] = await meet(b, await host(ada, INVENTED));
    expect(fork).toMatchObject({ peer: cyd.peerId, rollback: WITHOUT_ADA });
  });
});

describe('an entry with the last term', () => {
  const last = term(LIMITS.term - 1);
  const warningsAfter = (chain: Chain, high = last) => {
    const next = extendChain(chain, [entryAfter(chain, admit(eve), { body: { term: high } })]);
    return exhaustionWarnings(next.chain, high, Date.UTC(2027, 0), nameOf);
  };

  it('is blamed on a founder that has always been the only voter', () => {
    expect(warningsAfter(chainWith([]))).toMatchObject([
      {
        text: expect.stringContaining('ada signed'),
        command: `bzzz roster recover --voters ${eve.peerId} --from-epoch 1 --without ${ada.peerId}`,
      },
    ]);
  });

  it('is blamed on nobody once there was another voter', () => {
    const chain = chainWith([admit(ben), promote(ben), demote(ben)]);
    expect(warningsAfter(chain)[0]?.command).toContain('--without HOST');
    expect(warningsAfter(chain, term(LIMITS.termCeiling))).toEqual([]);
  });
});

describe('a host that its inviter excluded from voting', () => {
  const ids = (...hosts: Signer[]) => hosts.map(({ peerId }) => peerId).sort();

  it('becomes a voter of a hardened cluster, and so stays an endorser', () => {
    expect(planRestore(BASE, dov.peerId, ids(ada, dov)).voters).toEqual(ids(ada, dov));
    expect(rollbackWithout(BASE, ids(ben, cyd))?.voters).toEqual(ids(ada, dov));
  });

  it('stays excluded in an ordinary cluster', () => {
    expect(planRestore(ORDINARY, dov.peerId, ids(ada, dov)).voters).toEqual(ids(ada));
  });
});
