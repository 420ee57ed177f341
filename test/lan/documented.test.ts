/**
 * Runs the example configuration of the predecessor system on the addresses that it names. Peers
 * and clients share one port, and a client runs on another machine.
 */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { projectRoot, until } from '../support/cluster.ts';
import {
  approveAll,
  type Host,
  Hosts,
  invitationBy,
  meshMs,
  type Peer,
} from '../support/lan-hosts.ts';
import { lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the documented configuration: ${missing}`);

/** The two hosts in the configuration, and a third on which the client runs. */
const ADDRESSES = ['192.168.1.100', '192.168.1.101', '192.168.1.102'];
const DOCUMENTED = join(projectRoot, 'test/config/documented');
const PORTS = 'export BZZZ_LISTEN=:8080 BZZZ_HTTP_LISTEN=:8080 BZZZ_MDNS_ENABLED=false';

/**
 * A client that signs, writes and reads in a loop, and prints a line per round. Signing needs a
 * daemon, and on a loaded machine the remaining host may not respond for seconds.
 */
const PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, fromSettings } from 'bzzz/client';

const bzzz = connect(await fromSettings());
const page = 'ucxl://shared:notes@lab:page/a.md';
const sign = (text) =>
  bzzz.sign('release', text).catch(async (error) => {
    if (!['DAEMON_UNREACHABLE', 'BUSY'].includes(error.code)) throw error;
    await sleep(500);
    return sign(text);
  });
for (let n = 0; ; n++) {
  const { signature } = await sign('text ' + n);
  const { queued } = await bzzz.put(page, 'text ' + n);
  const read = (await bzzz.get(page)).text();
  console.log(JSON.stringify({ n, signed: signature.length, read, queued }));
}
`;

interface Round {
  readonly n: number;
  readonly signed: number;
  readonly read: string;
  /** Whether the write was queued because no daemon accepted it. */
  readonly queued: boolean;
}

describe.skipIf(missing !== undefined).each([
  ['as a file', 'export BZZZ_CONFIG=$HOME/hybrid.yaml'],
  ['as lines for a shell', '. ./exports.sh'],
])('the documented configuration, %s', (_, settings) => {
  let hosts: Hosts;
  let first: Host;
  let second: Host;
  let third: Host;

  beforeAll(async () => {
    hosts = new Hosts(ADDRESSES.length);
    [first, second, third] = [hosts.at(0), hosts.at(1), hosts.at(2)];
    for (const [i, address] of ADDRESSES.entries()) {
      hosts.lan.readdress(i, address);
      cpSync(DOCUMENTED, hosts.at(i).home, { recursive: true });
      await hosts.at(i).type(`${settings}\n${PORTS}`);
    }
    await first.type('bzzz init --cluster lab\nbzzz daemon &');
    for (const host of [second, third]) {
      const INVITATION = await invitationBy(first);
      await host.type('bzzz join "$INVITATION"\nbzzz daemon &', { INVITATION });
    }
    await approveAll([first, second, third]);
    await meshMs([first, second, third], 0);
  });
  afterAll(() => hosts?.remove());

  const printed = (): string => readFileSync(join(third.home, 'printed'), 'utf8');
  /** Returns the rounds that the client has completed. */
  const rounds = (): readonly Round[] =>
    printed()
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Round);
  /** Waits until a daemon has accepted more writes. */
  const waitForWrites = async (): Promise<void> => {
    const taken = (): number => rounds().filter(({ queued }) => !queued).length;
    const before = taken();
    const what = (): string => `the program goes on after ${printed().slice(-1_000)}`;
    await until(what, () => taken() >= before + 5);
  };

  it('connects the hosts', async () => {
    const peers = await third.json<Peer[]>('peers');
    const found = peers.filter(({ sources }) => sources.includes('bootstrap'));
    expect(found).toHaveLength(2);
  });

  it('lets a client sign, write and read when either host is killed', async () => {
    await first.type('bzzz key create release --threshold 2 --parties 3');
    for (const [host, name] of [
      [first, 'attic'],
      [second, 'cellar'],
    ] as const) {
      await host.type(steps('client:token'));
      cpSync(join(host.home, 'program.token'), join(third.home, `${name}.token`));
    }
    mkdirSync(join(third.home, 'node_modules'));
    symlinkSync(projectRoot, join(third.home, 'node_modules/bzzz'));
    writeFileSync(join(third.home, 'program.mjs'), PROGRAM);
    await third.type(steps('client:tokens'));
    await third.type(`NODE_NO_WARNINGS=1 '${process.execPath}' program.mjs > printed 2>&1 &`);
    // Later commands in this shell are for its own daemon.
    await third.type('unset BZZZ_TOKEN_FILE');
    await waitForWrites();
    for (const host of [first, second]) {
      await host.type('kill -9 $!; wait');
      await waitForWrites();
      await host.type('bzzz daemon &');
      await meshMs([first, second, third], 0);
    }
    for (const [n, round] of rounds().entries()) {
      expect(round).toMatchObject({ n, signed: 128, read: `text ${n}` });
    }
  });
});
