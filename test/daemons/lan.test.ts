/**
 * Runs the README's LAN steps verbatim. The hosts are network namespaces on one bridge, with
 * default ports, default data directories and real multicast.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { approveAll, Hosts, invitationIn, meshMs, type Peer } from '../support/lan-hosts.ts';
import { lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: a mesh by multicast: ${missing}`);

describe.skipIf(missing !== undefined)('the LAN steps of the README', () => {
  let hosts: Hosts;
  beforeAll(() => {
    hosts = new Hosts(5);
  });
  afterAll(() => hosts?.remove());

  it('five hosts connect by mDNS alone, also after all restart together', async () => {
    const invitations = [invitationIn(await hosts.at(0).type(steps('lan:founder')))];
    while (invitations.length < 4) {
      invitations.push(invitationIn(await hosts.at(0).type('bzzz invite')));
    }
    let lastStart = 0;
    for (const [i, INVITATION] of invitations.entries()) {
      await hosts.at(i + 1).type(steps('lan:member'), { INVITATION });
      lastStart = performance.now();
    }
    const five = hosts.first(5);
    await approveAll(five);
    const meshed = await meshMs(five, lastStart);
    console.log(
      JSON.stringify({ bench: 'lan-mdns-mesh', ms_after_last_start: Math.round(meshed) }),
    );
    expect(meshed).toBeLessThan(30_000);
    const sources = (await hosts.at(4).json<Peer[]>('peers')).flatMap((peer) => peer.sources);
    expect(sources).toContain('mdns');
    expect(sources).not.toContain('bootstrap');
    expect(await hosts.at(2).type(steps('lan:use'))).toMatch(/Verified Successfully/);

    await Promise.all(five.map((h) => h.type('kill -9 $!; wait')));
    const cold = performance.now();
    await Promise.all(five.map((h) => h.type('bzzz daemon &')));
    const coldMs = await meshMs(five, cold);
    console.log(JSON.stringify({ bench: 'lan-cold-start', ms: Math.round(coldMs) }));
    expect(coldMs).toBeLessThan(45_000);
    const { signature } = await hosts
      .at(3)
      .json<{ signature: string }>('sign release --message cold');
    expect(signature).toHaveLength(128);
  });
});
