/** The refusal of releases before 0.7, and what a host knows about the tags of its peers. */

import type { Connection } from '@libp2p/interface';
import { expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { VersionCheck, type VersionCheckDeps } from '../../src/net/members/version-check.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { quietLogger, testClock } from '../support/world.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  rawStream,
  sleep,
  TestNetwork,
  until,
} from './support.ts';

function setup(version: string) {
  const clock = testClock();
  const warn = vi.fn();
  const identify = vi.fn<VersionCheckDeps['identify']>(async () => ({
    agentVersion: `bzzz/${version} node/24.0.0`,
  }));
  const versions = new VersionCheck('0.8.0', {
    clock,
    identify,
    log: { ...quietLogger, warn },
    isMember: (peer) => peer === 'ben',
    nameOf: String,
  });
  const abort = vi.fn();
  const connect = (remotePeer = 'ben') => {
    const fields = { remotePeer, status: 'open', direction: 'inbound', abort };
    return versions.check(Object.assign(new EventTarget(), fields) as unknown as Connection);
  };
  return { clock, warn, identify, versions, abort, connect };
}

it.each(['0.7.0', '0.8.0', '0.10.0', '0.51.0', '1.2.0'])('accepts version %s', async (version) => {
  expect(await setup(version).connect()).toBe('accepted');
});

it('logs a member once however often it reconnects, and lists it until it is gone', async () => {
  const { clock, warn, versions, abort, connect } = setup('0.6.0');
  for (let closed = 0; closed < 5; closed++) {
    expect(await connect()).toBeInstanceOf(BzzzError);
    expect(abort).toHaveBeenCalledTimes(closed);
    clock.advance(30_000);
  }
  expect(warn).toHaveBeenCalledOnce();
  expect(versions.refusals()).toEqual([expect.stringContaining('ben runs bzzz 0.6.0')]);
  clock.advance(30_000);
  expect(versions.refusals()).toEqual([]);
});

it('does not let non-members fill the log or the status', async () => {
  const { warn, versions, connect } = setup('0.1.0');
  for (const peer of ['x', 'y', 'z']) expect(await connect(peer)).toBeInstanceOf(BzzzError);
  expect(warn).toHaveBeenCalledOnce();
  expect(versions.refusals()).toEqual([]);
});

it('asks again if identify fails', async () => {
  const { clock, identify, connect } = setup('0.2.0');
  identify.mockRejectedValueOnce(new Error('timeout'));
  const verdict = connect();
  await sleep(0);
  clock.advance(1_000);
  expect(await verdict).toBeInstanceOf(BzzzError);
});

it('closes the connection of a peer that never identifies itself', async () => {
  const { clock, identify, abort, connect } = setup('0.7.0');
  identify.mockRejectedValue(new Error('timeout'));
  const verdict = connect('x');
  for (let seconds = 0; seconds < 60; seconds++) {
    await sleep(0);
    clock.advance(1_000);
  }
  expect(abort).toHaveBeenCalledOnce();
  expect(await verdict).toBe('closed');
});

async function network() {
  const lab = new TestNetwork(await genesisOf('ada'));
  onTestFinished(() => lab.close());
  const chain = await lab.entries('ada', ['ben']);
  const ada = await lab.start('ada', chain);
  return { lab, chain, ada, bootstrapPeers: [bootstrapPeerOf(ada)] };
}

it('exchanges nothing with an old member until it is upgraded', async () => {
  const { lab, chain, ada, bootstrapPeers } = await network();
  const old = await lab.start('ben', chain, { bootstrapPeers, version: '0.6.0' });
  await until('the refusal', () => ada.network.versions.isRefused(old.peerId));
  // Old releases open their streams without waiting for the roster exchange.
  await rawStream(old.network.host, ada, protocolNames(ada.roster.view.tag).direct);
  await until('a rejected stream', () => ada.network.gate.refused > 0);
  expect(ada.network.direct.framesReceived).toBe(0);
  expect(ada.events).toEqual([]);
  await old.network.stop();
  const ben = await lab.start('ben', chain, { bootstrapPeers, boot: 2 });
  await until('a connection', () => meshed([ada, ben]));
  expect(ada.network.versions.refusals()).toEqual([]);
});

it('does not take tags from an announcement made before a restart', async () => {
  const { lab, chain, ada, bootstrapPeers } = await network();
  const before = await lab.start('ben', chain, { bootstrapPeers });
  const support = () => ada.network.tags.support(before.peerId, 'rest/1');
  await until('the first announcement', () => support() === 'no');
  await before.network.stop();
  await until('the disconnect', () => support() === 'unknown');
  const onConnect: string[] = [];
  ada.network.direct.onPeer(() => void onConnect.push(support()));
  await lab.start('ben', chain, { bootstrapPeers, boot: 2, protocols: ['rest/1'] });
  await until('the new announcement', () => support() === 'yes' && onConnect.length > 0);
  expect(onConnect).not.toContain('no');
});
