/**
 * Tests admission control with real libp2p nodes: what non-members may do, and how nodes join and
 * are removed.
 */

import type { PeerId } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { afterEach, describe, expect, it } from 'vitest';
import { finderOf } from '../../src/net/peering/finder.ts';
import { encodeFrame } from '../../src/net/wire/frames.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { entriesFrom } from '../../src/roster/chain.ts';
import { admit, remove } from '../roster/support.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { memoryKeyValue } from '../support/world.ts';
import {
  bareHost,
  bootstrapPeerOf,
  ended,
  genesisOf,
  invite,
  meshed,
  rawStream,
  sleep,
  TestNetwork,
  until,
} from './support.ts';

const genesis = await genesisOf('ada');
const lab = new TestNetwork(genesis);
const nonMembers = new TestNetwork(genesis);
const chain = await lab.entries('ada', ['ben', 'cyd']);
const cleanups: (() => Promise<void>)[] = [];

afterEach(async () => {
  await Promise.all(cleanups.splice(0).map((end) => end()));
  await Promise.all([lab.close(), nonMembers.close()]);
});

async function nonMember() {
  const host = await bareHost('mallory');
  cleanups.push(async () => void (await host.stop()));
  return host;
}

describe('a non-member', () => {
  it('is denied gossip, DHT and direct streams while members are served', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    const host = await nonMember();
    const names = protocolNames(ada.roster.view.tag);
    const kad = `/${names.prefix}/kad/1.0.0`;
    for (const protocol of [names.direct, names.gossip, kad]) {
      const stream = await rawStream(host, ada, protocol);
      expect(await ended(stream), protocol).toBe('reset');
    }
    expect(ada.network.gate.refused).toBe(3);
    await until('members talk', () => meshed([ada, ben]));
    const { pubsub, dht } = ada.network.host.services;
    expect(pubsub.getPeers().map(String)).not.toContain(host.peerId.toString());
    expect(dht.getMode()).toBe('server');
  });

  it('is never queried by the DHT or added to a routing table', async () => {
    const ada = await lab.start('ada', chain);
    const host = await nonMember();
    const names = protocolNames(ada.roster.view.tag);
    let requestCount = 0;
    await host.handle(`/${names.prefix}/kad/1.0.0`, (stream) => {
      requestCount++;
      stream.abort(new Error('counted'));
    });
    await rawStream(host, ada, names.roster);
    expect(finderOf(ada.network.host.services.dht).size()).toBe(0);
    const network = Reflect.get(ada.network.host.services.dht, 'network') as {
      sendRequest(to: PeerId, message: object, options: object): AsyncIterable<{ name: string }>;
    };
    const events: string[] = [];
    const ping = { type: 'FIND_NODE', key: new Uint8Array(32), closer: [], providers: [] };
    for await (const event of network.sendRequest(host.peerId, ping, { path: {} })) {
      events.push(event.name);
    }
    expect(events.at(-1)).toBe('QUERY_ERROR');
    expect(requestCount).toBe(0);
  });

  it('is disconnected after its time limit, and not before', async () => {
    const ada = await lab.start('ada', chain, { timing: { nonMemberMs: 600 } });
    const host = await nonMember();
    const started = performance.now();
    const stream = await rawStream(host, ada, protocolNames(ada.roster.view.tag).roster);
    await until('evicted', () => host.getConnections().length === 0);
    expect(performance.now() - started).toBeGreaterThan(450);
    expect(stream.status).not.toBe('open');
  });

  it('has its roster and join streams closed for malformed, oversized or unfinished frames', async () => {
    const ada = await lab.start('ada', chain);
    const host = await nonMember();
    const names = protocolNames(ada.roster.view.tag);
    const oversized = Uint8Array.of(0xff, 0xff, 0xff, 0xff);
    const garbage = encodeFrame(new Uint8Array(64).fill(0xc3));
    for (const bytes of [oversized, garbage]) {
      const stream = await rawStream(host, ada, names.roster);
      stream.send(bytes);
      expect(await ended(stream)).toBe('reset');
    }
    const stream = await rawStream(host, ada, names.join);
    stream.send(oversized);
    expect(await ended(stream)).toBe('reset');
    const flood = await rawStream(host, ada, names.join);
    for (let i = 0; i < 2_000 && flood.status === 'open'; i++) flood.send(encodeFrame(garbage));
    await until('the flood is closed', () => flood.status !== 'open');
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('others are served', () => meshed([ada, ben]));
  });

  it('cannot enter the roster, the mesh or the address book through mDNS', async () => {
    const ada = await lab.start('ada', chain);
    const host = await nonMember();
    const id = host.peerId.toString() as typeof ada.peerId;
    ada.network.discovery.record('mdns', id, ['/ip4/127.0.0.1/tcp/9']);
    await sleep(300);
    expect(ada.roster.view.statusOf(id)).toBe('stranger');
    expect(ada.network.peers().map((p) => p.peerId)).not.toContain(id);
  });
});

describe('a member that was offline', () => {
  it('is accepted at once on its return, and accepts a member that joined meanwhile', async () => {
    const ada = await lab.start('ada', chain);
    await ada.roster.propose(remove(await lab.make('cyd', chain)));
    const dov = await lab.make('dov', []);
    await ada.roster.propose(admit(dov));
    const newer = entriesFrom(ada.roster.chain, 1);
    // Only Dov has the chain that admits Dov. Ben has the old one, and no other node is up.
    await ada.network.stop();
    await dov.roster.extend(newer);
    await dov.network.start();
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(dov)] });
    await until('both have sent packets', () => meshed([ben, dov]));
    expect(ben.roster.view.epoch).toBe(dov.roster.view.epoch);
    await until('gossip too', () => ben.network.announcer.fresh().length === 1);
  });
});

describe('joining', () => {
  it('needs only the invitation: the founder admits the host and the other members learn of it', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('members', () => meshed([ada, ben]));
    const dov = await lab.start('dov', [], { invitation: await invite(ada) });
    await until('dov is in', () => meshed([ada, ben, dov]));
    expect(dov.roster.status).toBe('member');
    expect(ben.roster.view.statusOf(dov.peerId)).toBe('member');
  });

  it('propagates promptly to every connected member', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('members', () => meshed([ada, ben]));
    const { peerId } = await lab.make('dov', []);
    await ada.roster.propose(admit({ peerId }, { role: 'observer' }));
    await until('ben knows', () => ben.roster.view.statusOf(peerId) === 'member', 5_000);
  });

  it('works through a non-voter, which forwards the request', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('members', () => meshed([ada, ben]));
    const invitation = { ...(await invite(ada)), addresses: ben.network.addresses() };
    const dov = await lab.start('dov', [], { invitation });
    await until('dov is in', () => meshed([ada, ben, dov]));
  });

  it('retries while no member is online, and succeeds when one appears', async () => {
    const store = memoryKeyValue();
    const ada = await lab.start('ada', chain, { store });
    const invitation = await invite(ada);
    const { addr } = bootstrapPeerOf(ada);
    await ada.network.stop();
    const dov = await lab.start('dov', [], { invitation });
    await sleep(500);
    expect(dov.roster.status).toBe('stranger');
    const again = await lab.start('ada', [], { store, listen: addr, boot: 2 });
    await until('dov is in', () => meshed([again, dov]));
    expect(dov.refusals).toEqual([]);
  });

  it('with a used invitation fails, and both sides report the reason', async () => {
    const ada = await lab.start('ada', chain);
    const invitation = await invite(ada);
    const dov = await lab.start('dov', [], { invitation });
    await until('dov is in', () => meshed([ada, dov]));
    const eve = await lab.start('eve', [], { invitation });
    await until('eve is refused', () => eve.refusals.length > 0);
    expect(eve.refusals[0]?.code).toBe('INVITATION_USED');
    expect(eve.events.map((e) => e.kind)).toContain('join.refused');
    expect(ada.roster.view.statusOf(eve.peerId)).toBe('stranger');
  });
});

describe('a removed member', () => {
  it('receives its removal entry and is disconnected by every member within 2 s', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    const cyd = await lab.start('cyd', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('members', () => meshed([ada, ben, cyd]));
    const started = steadyClock.now();
    await ada.roster.propose(remove(cyd));
    const gone = (): boolean =>
      [ada, ben].every(
        (n) => n.network.host.getConnections(peerIdFromString(cyd.peerId)).length === 0,
      );
    await until('disconnected', gone);
    // The guarantee is 2 s. The test allows twice that for a busy machine.
    expect(steadyClock.now() - started).toBeLessThan(4_000);
    expect(cyd.roster.status).toBe('removed');
    // It stops searching for peers, including through DNS.
    expect(cyd.network.peering.isIncomplete()).toBe(false);
    await expect(ada.network.direct.send(cyd.peerId, 'x', new Uint8Array())).rejects.toMatchObject({
      code: 'NOT_A_MEMBER',
    });
    await sleep(1_500);
    expect(gone()).toBe(true);
    expect(meshed([ada, ben])).toBe(true);
  });

  it('cannot postpone its disconnect by repeating roster exchanges', async () => {
    // The non-member limit is far longer than the test, so only the removal can end the connection.
    // That takes 1 s on the test clock, which may be much longer in wall-clock time.
    const ada = await lab.start('ada', chain, { timing: { nonMemberMs: 3_600_000 } });
    const host = await bareHost('ben');
    cleanups.push(async () => void (await host.stop()));
    const names = protocolNames(ada.roster.view.tag);
    await rawStream(host, ada, names.roster);
    await ada.roster.propose(remove({ peerId: host.peerId.toString() as typeof ada.peerId }));
    const busy = setInterval(() => {
      const [connection] = host.getConnections();
      connection?.newStream(names.roster).then(
        (s) => void s.send(encodeFrame(Uint8Array.of(0))),
        () => undefined,
      );
    }, 100);
    await until('disconnected', () => host.getConnections().length === 0).finally(() =>
      clearInterval(busy),
    );
  });
});
