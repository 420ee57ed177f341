/** What a restored host accepts of a roster that another host has put into a snapshot. */
import { describe, expect, it } from 'vitest';
import { anchorOf, rosterDoubt } from '../../src/backup/roster-anchor.ts';
import type { Signer } from '../../src/base/ports.ts';
import { bindOwnList } from '../../src/cli/commands/restore-list.ts';
import { type Chain, extendChain, rollBack, withRollback } from '../../src/roster/chain.ts';
import { endorsersOf, signEndorsement } from '../../src/roster/endorsement.ts';
import type { Change } from '../../src/roster/entry.ts';
import { planRestore } from '../../src/roster/rollback.ts';
import {
  ada,
  admit,
  ben,
  chainWith,
  cyd,
  dov,
  entryAfter,
  epoch,
  recoveryAfter,
  remove,
  signerOf,
} from '../roster/support.ts';

function endorsed(start: Chain, ...changes: readonly Change[]): Chain {
  return changes.reduce((chain, change) => {
    const { view } = chain;
    const endorsements = endorsersOf(view)
      .slice(0, 2)
      .map((peer) => signEndorsement(view.clusterId, signerOf(peer), { prev: view.head, change }));
    return extendChain(chain, [entryAfter(chain, change, { body: { endorsements } })]).chain;
  }, start);
}
const recovered = (chain: Chain, ...voters: readonly Signer[]): Chain =>
  extendChain(chain, [recoveryAfter(chain, voters)], () => true).chain;

const [cellar, office] = [admit(ben, { name: 'cellar' }), admit(cyd, { name: 'office' })];
const founded = endorsed(chainWith([]), { kind: 'harden' });
const genuine = endorsed(founded, cellar, office);
const replaced = endorsed(genuine, admit(dov, { name: 'office' }), remove(cyd));
const rewritten = endorsed(founded, admit(dov, { name: 'office' }), cellar);

describe("the snapshot's roster", () => {
  const doubt = (saved: Chain, seen = genuine) =>
    rosterDoubt(saved, ben.peerId, anchorOf(seen, ben.peerId), String);
  const rollback = planRestore(genuine, ada.peerId, [ada.peerId]);

  it('may have later changes that two hosts made, and recoveries that this host accepted', () => {
    const alone = withRollback(recovered(genuine, ada), rollback);
    for (const saved of [genuine, replaced, recovered(genuine, ada, cyd), recovered(genuine, ben)])
      expect(doubt(saved)).toBeUndefined();
    expect(doubt(alone, alone)).toBeUndefined();
  });

  it('must not branch off while the founder had a second machine', () => {
    const joined = endorsed(founded, admit(dov), cellar);
    const seen = endorsed(joined, remove(dov));
    expect(doubt(endorsed(joined, office), seen)).toContain('lacks roster entry 4');
    expect(doubt(endorsed(seen, office), seen)).toBeUndefined();
  });

  it('is not checked in an ordinary cluster', () => {
    const ordinary = chainWith([cellar]);
    expect(doubt(recovered(ordinary, ada), ordinary)).toBeUndefined();
  });

  const excluding = { ...rollback, epoch: epoch(3), without: [cyd.peerId] };
  it.each([
    ['another history', rewritten, 'lacks roster entry 2'],
    ['no hardening', chainWith([office, cellar]), 'lacks roster entry 2'],
    ['a recovery by one host', recovered(genuine, cyd), `${cyd.peerId} alone`],
    [
      'a future checkpoint',
      { ...genuine, checkpoint: { epoch: epoch(9), head: genuine.view.head } },
      'vouches',
    ],
    ['consent to a recovery', withRollback(genuine, rollback), 'rollback'],
    ['hidden entries', rollBack(recovered(genuine, ada), rollback), 'rollback'],
    ['an excluded member', withRollback(endorsed(genuine, admit(dov)), excluding), 'rollback'],
  ])('is in doubt with %s', (_, saved, why) => expect(doubt(saved)).toContain(why));
});

describe("the owners' list", () => {
  const keyOf = (i: number) => ({ recipient: `age-${i}`, passKey: `pass-${i}` });
  const entries = [ada, ben, cyd, dov].map(({ peerId }, i) => ({ peerId, ...keyOf(i) }));
  const sealed = entries.slice(0, 3);
  function bind(names: string, chain: Chain) {
    const lines = names.split(' ').map((host, i) => ({ host, ...keyOf(i) }));
    return bindOwnList(lines, sealed, { chain, nameOf: String });
  }

  it('works after a renaming, and after a replacement under the same name', () => {
    expect(bind('loft cellar office office', replaced)).toEqual({ list: entries, warnings: [] });
  });

  it.each(['shed', 'office'])('may have a host %s that joined after the snapshot', (name) => {
    expect(bind(`host-a cellar office ${name}`, genuine)).toEqual({
      list: sealed,
      warnings: [expect.stringContaining(`no host for the lines of ${name}`)],
    });
  });

  it('exposes a name that has changed hands, and an unknown member', () => {
    expect(bind('host-a cellar office', rewritten).conflict).toContain(`to ${dov.peerId}`);
    expect(bind('host-a cellar office', replaced).unlisted).toContain(dov.peerId);
  });
});
