/** Tests that real nodes on loopback find each other and stay connected. */

import { afterEach, describe, expect, it } from 'vitest';
import { memoryKeyValue } from '../support/world.ts';
import { bootstrapPeerOf, genesisOf, meshed, sleep, TestNetwork, until } from './support.ts';
import { ECHO, UNKNOWN } from './topics.ts';

const NAMES = ['ada', 'ben', 'cyd', 'dov', 'eve'] as const;
const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', NAMES.slice(1));

afterEach(() => lab.close());

describe('members', () => {
  it('form a full mesh from one bootstrap peer, survive its loss, and reconnect after a restart', async () => {
    const ada = await lab.start('ada', chain);
    const store = memoryKeyValue();
    const rest = await Promise.all(
      NAMES.slice(1).map((name) =>
        lab.start(name, chain, {
          bootstrapPeers: [bootstrapPeerOf(ada)],
          ...(name === 'eve' ? { store } : {}),
        }),
      ),
    );
    const nodes = [ada, ...rest];
    await until('full mesh', () => meshed(nodes));
    await until('gossip and the DHT know all', () =>
      nodes.every(
        ({ network }) =>
          network.host.services.pubsub.getPeers().length === 4 &&
          network.announcer.fresh().length === 4,
      ),
    );
    const sources = new Set(rest.flatMap((n) => n.network.peers().flatMap((p) => p.sources)));
    expect(sources.has('announce') && sources.has('bootstrap')).toBe(true);
    expect(ada.network.peers().every((p) => p.fresh && p.connected && p.addrs.length > 0)).toBe(
      true,
    );

    await ada.network.stop();
    const [eve, ...others] = [...rest].reverse();
    await until('the loss is seen', () =>
      rest.every((n) => !n.network.direct.connected().includes(ada.peerId)),
    );
    expect(meshed(rest)).toBe(true);

    // The bootstrap peer is gone, and the restarted node has a new port.
    await eve?.network.stop();
    await until('the other loss is seen', () =>
      others.every((n) => n.network.direct.connected().length === 2),
    );
    const restarted = await lab.start('eve', chain, { store, boot: 2 });
    await until('eve is back', () => meshed([restarted, ...others]));
  });

  it('start while DNS is down, and connect through it once it responds', async () => {
    const ada = await lab.start('ada', chain);
    let respond = (): void => {};
    const isUp = new Promise<void>((resolve) => {
      respond = resolve;
    });
    const port = Number(bootstrapPeerOf(ada).addr.split('/').at(-1));
    const ben = await lab.start('ben', chain, {
      services: ['lab.example'],
      resolveSrv: async () => {
        await isUp;
        return [{ name: '127.0.0.1', port }];
      },
    });
    expect(meshed([ada, ben])).toBe(false);
    respond();
    await until('they are connected', () => meshed([ada, ben]));
  });

  it('connect to a member that is not their bootstrap peer, and record its announced address', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    const cyd = await lab.start('cyd', chain, { bootstrapPeers: [bootstrapPeerOf(ben)] });
    await until('a mesh of three', () => meshed([ada, ben, cyd]));
    // The DHT may supply the address before the announcement arrives.
    const sources = () => cyd.network.peers().find((p) => p.peerId === ada.peerId)?.sources ?? [];
    await until('the announcement', () => sources().includes('announce'));
    expect(sources()).not.toContain('bootstrap');
  });

  it('keep a single connection after a simultaneous dial', async () => {
    const [ada, ben] = await Promise.all([lab.make('ada', chain), lab.make('ben', chain)]);
    await Promise.all([ada.network.start(), ben.network.start()]);
    const at = (n: typeof ada): readonly string[] => [bootstrapPeerOf(n).addr];
    const count = (n: typeof ada): number => n.network.host.getConnections().length;
    ada.network.discovery.record('mdns', ben.peerId, at(ben));
    ben.network.discovery.record('mdns', ada.peerId, at(ada));
    await until('connected', () => meshed([ada, ben]));
    await sleep(1_200);
    expect([count(ada), count(ben)]).toEqual([1, 1]);
    expect(meshed([ada, ben])).toBe(true);
  });

  it('keep gossip and direct messages working when one of two connections closes', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('connected', () => meshed([ada, ben]));
    const dialler = ada.network.host.getConnections()[0]?.direction === 'outbound' ? ben : ada;
    const target = dialler === ada ? ben : ada;
    await dialler.network.host.dial(
      target.network.host.getMultiaddrs().map((a) => a.decapsulate('/p2p')),
      { force: true },
    );
    expect(dialler.network.host.getConnections().length).toBe(2);
    await until('one is left', () =>
      [ada, ben].every((n) => n.network.host.getConnections().length === 1),
    );
    ben.network.direct.handle(ECHO, async (_from, body) => body);
    const body = Uint8Array.of(1);
    expect(await ada.network.direct.request(ben.peerId, ECHO, body)).toEqual(body);
    const before = ben.network.gossip.framesReceived;
    let load = 0;
    await until('gossip flows', () => {
      ada.network.announcer.update({ load: ++load });
      return ben.network.gossip.framesReceived > before + 3;
    });
  });

  it('leave no connection or timer behind when they stop', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('connected', () => meshed([ada, ben]));
    const waiting = ada.network.direct.request(ben.peerId, UNKNOWN, new Uint8Array());
    await expect(waiting).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    await ben.network.stop();
    const late = ada.network.direct.send(ben.peerId, 'x', new Uint8Array());
    const outcome = expect(late).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    await ada.network.stop();
    await outcome;
    expect(ada.network.host.getConnections()).toEqual([]);
  });

  it('report which address they cannot listen on', async () => {
    const ada = await lab.start('ada', chain);
    const ben = await lab.make('ben', chain, { listen: bootstrapPeerOf(ada).addr });
    await expect(ben.network.start()).rejects.toMatchObject({
      code: 'BAD_CONFIG',
      message: expect.stringContaining(bootstrapPeerOf(ada).addr),
      why: expect.stringMatching(/^\/ip4\/\S+: address already in use$/),
    });
  });
});
