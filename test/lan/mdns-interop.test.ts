/** mDNS interoperability with other implementations and clients, in network namespaces. */
import { execFileSync, spawn } from 'node:child_process';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { DecodedPacket } from 'dns-packet';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { instanceOf } from '../../src/net/mdns/packets.ts';
import { projectRoot, until } from '../support/cluster.ts';
import { MdnsHost } from '../support/mdns-hosts.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { extractRelease, oldReleaseMissing, PREVIOUS_RELEASE } from '../support/old-release.ts';
import { testSigner } from '../support/world.ts';

const SERVICE = '_bzzz-abcdefghijklmnopqrstuvwx._udp.local';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: mDNS interoperability: ${missing}`);

describe.skipIf(missing !== undefined)('an mDNS host', () => {
  let lan: Lan;
  let host: MdnsHost;

  const ip = (i: number, command: string) =>
    execFileSync('ip', ['-n', lan.namespace(i), ...command.split(' ')]);

  beforeAll(async () => {
    lan = new Lan(2);
    for (const i of [0, 1]) ip(i, `addr add fd77::${i + 1}/64 dev eth0 nodad`);
    // Host 0 can reach this address by its default route, but it is in another subnet.
    ip(1, 'addr add 10.78.0.2/24 dev eth0');
    host = new MdnsHost(lan, 0, 'new', ['ada']);
    await host.ready;
    host.begin();
  });
  afterAll(() => {
    host?.end();
    lan?.remove();
  });

  /** Starts another implementation on host 1, and waits until each side has found the other. */
  async function meet(version: 'old' | 'new', root?: string): Promise<void> {
    const other = new MdnsHost(lan, 1, version, ['ben', 'ada'], root);
    onTestFinished(() => other.end());
    await other.ready;
    host.heard.clear();
    other.begin();
    const hasHeard = ({ heard }: MdnsHost, i: number) =>
      heard.has(`/ip4/${lan.address(i)}/tcp/4750`);
    await until('the other host has found this one', () => hasHeard(other, 0));
    // `@libp2p/mdns` answers its own queries, so it is heard without being asked.
    await until('this host has found the other one', () => hasHeard(host, 1));
  }

  /** Sends queries from host 1. @returns a list that grows as responses arrive. */
  async function query(source: string, port: number, count = 1, name = SERVICE, type = 'PTR') {
    const program = join(projectRoot, 'test/support/mdns-query.ts');
    const args = [process.execPath, program, 'eth0', source, `${port}`, `${count}`, name, type];
    const child = spawn('ip', ['netns', 'exec', lan.namespace(1), ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    onTestFinished(() => void child.kill());
    const responses: DecodedPacket[] = [];
    let isSent = false;
    createInterface(child.stdout).on('line', (line) => {
      const packet = JSON.parse(line);
      if (packet.sent) isSent = true;
      else responses.push(packet);
    });
    await until('the queries are sent', () => isSent);
    return responses;
  }

  it('and @libp2p/mdns find each other', () => meet('old'));

  it('and the previous release find each other', async ({ skip }) => {
    const reason = oldReleaseMissing();
    if (reason !== undefined) skip(reason);
    const root = extractRelease(
      PREVIOUS_RELEASE,
      'package.json',
      'src',
      'test/support',
      'test/sim',
    );
    onTestFinished(() => rmSync(root, { recursive: true }));
    symlinkSync(join(projectRoot, 'node_modules'), join(root, 'node_modules'));
    await meet('new', root);
  });

  it('answers a multicast query for its SRV record', async () => {
    const instance = `${instanceOf((await testSigner('ada')).peerId)}.${SERVICE}`;
    const responses = await query(lan.address(1), 5_353, 1, instance, 'SRV');
    const { answers } = await until('a response', () => responses[0]);
    expect(answers).toContainEqual(expect.objectContaining({ type: 'SRV', name: instance }));
    expect(answers).toContainEqual(expect.objectContaining({ type: 'A', data: lan.address(0) }));
  });

  it.each(['10.77.0.2', 'fd77::2'])(
    'answers a one-shot query from %s by unicast',
    async (source) => {
      const responses = await query(source, 20_000);
      expect(await until('a response', () => responses[0])).toMatchObject({
        id: 1,
        from: { port: 5_353 },
        questions: [{ name: SERVICE }],
        answers: [{ type: 'PTR', ttl: 10 }],
      });
    },
  );

  it('ignores one-shot queries from another subnet, and rate-limits those from its own', async () => {
    const outside = await query('10.78.0.2', 20_001);
    const started = performance.now();
    const flood = await query(lan.address(1), 20_002, 100);
    await until('a response', () => flood[0]);
    await sleep(500);
    expect(outside).toEqual([]);
    expect(flood.length).toBeLessThanOrEqual(8 + (performance.now() - started) / 1_000);
  });
});
