/**
 * A child process that runs mDNS discovery: `node mdns-host.ts old|new|count ADDRESS
 * NAME,OTHER,...`. It reports that it is ready, starts on the first line of input, and prints the
 * peers that it discovers. `old` runs `@libp2p/mdns`, an independent implementation. `count` only
 * counts the other hosts' packets.
 */

import { createSocket } from 'node:dgram';
import type { PeerInfo } from '@libp2p/interface';
import { mdns } from '@libp2p/mdns';
import { multiaddr } from '@multiformats/multiaddr';
import type { PeerId } from '../../src/base/brands.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { MdnsService } from '../../src/net/mdns/mdns.ts';
import { systemClock } from '../../src/system/system.ts';
import { testSettings } from './settings.ts';
import { quietLogger, testKey } from './world.ts';

const [, , version, address = '', names = ''] = process.argv;
const service = '_bzzz-abcdefghijklmnopqrstuvwx._udp.local';
const ids = names.split(',').map(async (name) => createSigner(await testKey(name)).peerId);
const [self = '' as PeerId, ...others] = await Promise.all(ids);
const addr = `/ip4/${address}/tcp/4750`;
const say = (word: object): void => console.log(JSON.stringify(word));

interface Library {
  readonly mdns?: { query(packet: object): void };
  start(): Promise<void>;
}

async function runOld(): Promise<void> {
  const log = Object.assign(() => undefined, { error: () => undefined, trace: () => undefined });
  const components = {
    addressManager: { getAddresses: () => [multiaddr(`${addr}/p2p/${self}`)] },
    logger: { forComponent: () => log },
  } as unknown as Parameters<ReturnType<typeof mdns>>[0];
  const found = mdns({ serviceTag: service, interval: 2_500 })(components);
  found.addEventListener('peer', (event: CustomEvent<PeerInfo>) =>
    say({ addrs: event.detail.multiaddrs.map(String) }),
  );
  const library = found as unknown as Library;
  await library.start();
  const query = () => library.mdns?.query({ questions: [{ name: service, type: 'PTR' }] });
  for (const ms of [150, 500, 1_200]) setTimeout(query, ms);
}

/** Treats every discovered peer as connected. */
async function runNew(): Promise<void> {
  const connected = new Set<PeerId>();
  const found = new MdnsService(
    { self, service },
    {
      clock: systemClock,
      log: quietLogger,
      settings: testSettings(),
      jitter: Math.random,
      addrs: () => [addr],
      members: () => ({
        missing: others.filter((peer) => !connected.has(peer)),
        connected: [...connected],
      }),
      onPeerFound(peer, addrs) {
        say({ addrs });
        if (connected.has(peer)) return;
        connected.add(peer);
        found.membersChanged();
      },
    },
  );
  await found.start();
}

function count(): void {
  const socket = createSocket({ type: 'udp4', reuseAddr: true });
  let [packets, bytes] = [0, 0];
  socket.on('message', (packet) => {
    packets++;
    bytes += packet.length;
  });
  socket.bind(5_353, () => socket.addMembership('224.0.0.251', address));
  setInterval(() => say({ packets, bytes }), 1_000);
}

say({ ready: true });
process.stdin.once('data', () => {
  if (version === 'count') count();
  else void (version === 'old' ? runOld() : runNew());
});
