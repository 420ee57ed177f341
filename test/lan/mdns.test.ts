/** mDNS discovery on an interface that does not have the default route. */
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { Cluster, until } from '../support/cluster.ts';
import { approveAll, Hosts, invitationBy, meshMs, type Peer } from '../support/lan-hosts.ts';
import { MdnsHost } from '../support/mdns-hosts.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: hosts that find each other: ${missing}`);

describe.skipIf(missing !== undefined)('mDNS discovery', () => {
  const ends: (() => void)[] = [];
  afterEach(() => {
    for (const end of ends.splice(0).reverse()) end();
  });

  it('finds members on a link without a route, with public or IPv6 addresses', async () => {
    const hosts = new Hosts(3);
    ends.push(() => hosts.remove());
    const three = hosts.first(3);
    // The address is public, but no packet leaves these namespaces.
    for (const i of three.keys()) hosts.lan.divert(i, `11.78.0.${i + 1}`);
    hosts.lan.useIpv6(2, false);
    const invitations = [await invitationBy(hosts.at(0), steps('lan:founder'))];
    invitations.push(await invitationBy(hosts.at(0)));
    for (const [i, INVITATION] of invitations.entries()) {
      await hosts.at(i + 1).type(steps('lan:member'), { INVITATION });
    }
    await approveAll(three);
    await meshMs(three, performance.now());

    // Change the addresses, which invalidates those that the hosts have saved.
    hosts.lan.useIpv6(2, true);
    await Promise.all(three.map((host) => host.type('kill -9 $!; wait')));
    for (const i of three.keys()) hosts.lan.divert(i, `fd78::${i + 101}`);
    const cold = performance.now();
    await Promise.all(three.map((host) => host.type('bzzz daemon &')));
    const ms = Math.round(await meshMs(three, cold));
    console.log(JSON.stringify({ bench: 'mdns-second-network', ms }));
    const peers = await hosts.at(0).json<Peer[]>('peers');
    expect(peers.flatMap((peer) => peer.sources)).toContain('mdns');
  });

  it('keeps clusters with the same name apart, and stops querying', async () => {
    const lan = new Lan(5);
    ends.push(() => lan.remove());
    const counter = new MdnsHost(lan, 4, 'count', ['counter']);
    ends.push(() => counter.end());
    await counter.ready;
    counter.begin();
    const listen = '/ip4/0.0.0.0/tcp/4750';
    const clusters = await Promise.all(
      [0, 2].map((from) =>
        Cluster.start(2, { BZZZ_MDNS_ENABLED: 'true', BZZZ_LOG_LEVEL: 'debug' }, (i) => ({
          ...lan.place(from + i),
          listen,
        })),
      ),
    );
    try {
      await until('packets are counted', () => (counter.last.packets ?? 0) > 0);
      // Hosts check for missing members every 5 s. Further queries would come at 7 s and 15 s.
      await sleep(6_000);
      const before = counter.last.packets;
      await sleep(10_000);
      expect(counter.last.packets).toBe(before);
      for (const [i, { nodes }] of clusters.entries()) {
        const logs = await Promise.all(nodes.map(({ logFile }) => readFile(logFile, 'utf8')));
        for (const { peerId } of nodes) expect(logs.join()).toContain(peerId);
        for (const { peerId } of clusters[1 - i]?.nodes ?? []) {
          expect(logs.join()).not.toContain(peerId);
        }
      }
    } finally {
      await Promise.all(clusters.map((cluster) => cluster.stop()));
    }
  });
});
