/** Real nodes meet copies of themselves, or peers whose roster recovery they have not accepted. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { createSigner } from '../../src/base/envelope.ts';
import { DuplicateIdentities } from '../../src/net/duplicate-identities.ts';
import { admit, recoveryAfter } from '../roster/support.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock, testKey } from '../support/world.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  peerIdOf,
  TestNetwork,
  until,
} from './support.ts';

const genesis = await genesisOf('ada');

async function network() {
  const lab = new TestNetwork(genesis);
  onTestFinished(() => lab.close());
  const chain = await lab.entries('ada', ['ben', 'cyd']);
  const ada = await lab.start('ada', chain);
  /** Starts a node that has completed a recovery with these voters, and dials `to`. */
  const recovered = async (name: string, voters: readonly string[], to: Node): Promise<Node> => {
    const node = await lab.make(name, chain, { bootstrapPeers: [bootstrapPeerOf(to)], boot: 9 });
    const signers = await Promise.all(voters.map(async (one) => createSigner(await testKey(one))));
    const entry = recoveryAfter(node.roster.chain, signers);
    await node.roster.consentTo(signers.map(({ peerId }) => peerId));
    await node.roster.extend([entry.bytes]);
    await node.network.start();
    return node;
  };
  return { lab, chain, ada, recovered, bootstrapPeers: [bootstrapPeerOf(ada)] };
}

const copiesOn = ({ network }: Node) => network.duplicateIdentities.confirmed().toSorted();

describe('K12: a peer with a roster recovery that this host has not accepted', () => {
  it.each([
    ['the next entry', false],
    ['a fork', true],
  ])(
    'is reported as a copy, and does not displace the original, if that is %s',
    async (_, forks) => {
      const { lab, chain, ada, recovered, bootstrapPeers } = await network();
      const ben = await lab.start('ben', chain, { bootstrapPeers });
      await until('mesh', () => meshed([ada, ben]));
      if (forks) await ada.roster.propose(admit({ peerId: await peerIdOf('dov') }));
      const copy = await recovered('ben', ['ada', 'ben'], ada);
      await until('both copies are reported', () => copiesOn(ada).length === 2);
      expect(copiesOn(ada)).toEqual([ada.peerId, ben.peerId].sort());
      expect(ada.network.direct.bootOf(ben.peerId)).toBe(1);
      expect(ada.events.filter(({ kind }) => kind === 'peer.disconnected')).toEqual([]);
      expect(copy.network.direct.framesReceived).toBe(0);
    },
  );

  it('exchanges nothing until the owner accepts the recovery, and is not taken for a copy', async () => {
    const { ada, recovered } = await network();
    const ben = await recovered('ben', ['ben'], ada);
    await until('the refusal', () => ada.roster.refusedRecovery !== undefined);
    await until('the disconnect', () => !ada.network.peering.isConnected(ben.peerId));
    expect(ada.network.direct.framesReceived).toBe(0);
    await ada.roster.consentTo([ben.peerId]);
    await until('mesh', () => meshed([ada, ben]));
    expect(ada.roster.view.voters).toEqual([ben.peerId]);
    expect(ada.network.duplicateIdentities.recent()).toEqual([]);
  });

  it('is disconnected if it was connected before the recovery', async () => {
    const { lab, chain, ada, bootstrapPeers } = await network();
    const ben = await lab.start('ben', chain, { bootstrapPeers });
    await until('mesh', () => meshed([ada, ben]));
    const entry = recoveryAfter(ben.roster.chain, [createSigner(await testKey('ben'))]);
    await ben.roster.consentTo([ben.peerId]);
    await ben.roster.extend([entry.bytes]);
    await until('the disconnect', () => ada.network.direct.connected().length === 0);
    expect(ada.network.duplicateIdentities.recent()).toEqual([]);
  });
});

it('a host learns of a copy that has the same roster through a peer', async () => {
  const { lab, chain, ada, bootstrapPeers } = await network();
  const ben = await lab.start('ben', chain, { bootstrapPeers });
  await until('mesh', () => meshed([ada, ben]));
  await lab.start('ben', chain, { bootstrapPeers, boot: 9 });
  await until('the report', () => copiesOn(ben).includes(ben.peerId));
  expect(copiesOn(ada)).toEqual([ben.peerId]);
});

it('the report ends two minutes after the last sighting, and a later copy is announced again', async () => {
  const [self, clock, events] = [await peerIdOf('ada'), testClock(), [] as string[]];
  const env = { clock, log: quietLogger, settings: testSettings() };
  const copies = new DuplicateIdentities({ ...env, self, emit: (kind) => void events.push(kind) });
  copies.confirm(self);
  clock.advance(100_000);
  copies.confirm(self);
  clock.advance(120_000);
  expect([copies.confirmed(), events.length]).toEqual([[self], 1]);
  clock.advance(1);
  expect(copies.confirmed()).toEqual([]);
  copies.confirm(self);
  expect(events).toEqual(['identity.copied', 'identity.copied']);
});
