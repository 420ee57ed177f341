/**
 * Counts mDNS packets per second during the first minute after ten hosts start at once. Compares
 * this version with the library and query interval of version 0.1.0. Needs root and `ip netns`.
 */
import { MdnsHost } from '../test/support/mdns-hosts.ts';
import { Lan } from '../test/support/netns.ts';
import { report } from './stats.ts';

const HOSTS = 10;
const SECONDS = 60;
const names = Array.from({ length: HOSTS }, (_, i) => `host${i}`);
const sleep = (ms: number) => new Promise((done) => setTimeout(done, ms));

for (const version of ['old', 'new'] as const) {
  const lan = new Lan(HOSTS + 1);
  const counter = new MdnsHost(lan, HOSTS, 'count', ['counter']);
  const hosts = names.map((name, i) => {
    return new MdnsHost(lan, i, version, [name, ...names.filter((other) => other !== name)]);
  });
  try {
    await Promise.all([counter, ...hosts].map((host) => host.ready));
    counter.begin();
    await sleep(2_000);
    for (const host of hosts) host.begin();
    await sleep(SECONDS * 1_000);
    const { packets = 0, bytes = 0 } = counter.last;
    const found = Math.min(...hosts.map((host) => host.heard.size));
    const perS = { packets: packets / SECONDS, bytes: Math.round(bytes / SECONDS) };
    report('mdns', { version, hosts: HOSTS, found, ...perS });
  } finally {
    for (const host of [counter, ...hosts]) host.end();
    await sleep(500);
    lan.remove();
  }
}
