/**
 * The manual's steps for networks without multicast. test/daemons/lan.test.ts covers the LAN steps.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../support/cluster.ts';
import { approveAll, Hosts, invitationIn, meshMs, type Peer } from '../support/lan-hosts.ts';
import { lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: a mesh by a bootstrap node: ${missing}`);

describe.skipIf(missing !== undefined)('the steps without multicast', () => {
  let hosts: Hosts;
  beforeAll(() => {
    hosts = new Hosts(6);
  });
  afterAll(() => hosts?.remove());

  it('form a cluster through a bootstrap node, and survive its permanent loss', async () => {
    const observer = hosts.at(5);
    const noMdns = 'export BZZZ_MDNS_ENABLED=false\n';
    const founder = steps('lan:founder', { invite: 'invite --role observer' });
    const forObserver = invitationIn(await hosts.at(0).type(noMdns + founder));
    await observer.type(noMdns + steps('lan:member'), { INVITATION: forObserver });
    const BOOTSTRAP = `${hosts.lan.address(5)}:4750`;
    let lastStart = 0;
    for (const i of [1, 2, 3, 4]) {
      const INVITATION = invitationIn(await hosts.at(0).type('bzzz invite'));
      await hosts.at(i).type(steps('bootstrap:member'), { INVITATION, BOOTSTRAP });
      lastStart = performance.now();
    }
    const five = hosts.first(5);
    await approveAll([...five, observer]);
    const meshed = await meshMs([...five, observer], lastStart);
    console.log(
      JSON.stringify({ bench: 'lan-bootstrap-mesh', ms_after_last_start: Math.round(meshed) }),
    );
    expect(meshed).toBeLessThan(30_000);
    const sources = (await hosts.at(4).json<Peer[]>('peers')).flatMap((peer) => peer.sources);
    expect(sources).not.toContain('mdns');
    observer.kill();
    expect(await hosts.at(1).type(steps('lan:use'))).toMatch(/Verified Successfully/);

    // A host that was offline while another joined is a member as soon as it restarts.
    await hosts.at(3).type('kill -9 $!; wait');
    await hosts.at(3).type('bzzz daemon &');
    const back = performance.now();
    await meshMs(five, back);

    const another = invitationIn(await hosts.at(0).type('bzzz invite'));
    await hosts.at(4).type(steps('several:second'), { INVITATION: another });
    await approveAll(five, 7);
    await until('a second one on the same machine', async () => {
      const peers = await hosts.at(0).json<{ name: string; ready: boolean }[]>('peers');
      return peers.some(({ name, ready }) => name === 'second' && ready);
    });
  });
});
