/** Tests joining with unresponsive peers, wrong clocks and multi-host invitations. */

import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, describe, expect, it } from 'vitest';
import { BzzzError, ERRORS } from '../../src/base/errors.ts';
import { hostPortOf } from '../../src/net/common/host-port.ts';
import { frameStream } from '../../src/net/wire/frames.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { encodeMembershipResponse } from '../../src/roster/join-wire.ts';
import { remove } from '../roster/support.ts';
import { memoryKeyValue } from '../support/world.ts';
import {
  bareHost,
  bootstrapPeerOf,
  genesisOf,
  invite,
  meshed,
  recordingLog,
  sleep,
  TestNetwork,
  until,
} from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const cleanups: (() => Promise<unknown>)[] = [];
const HOURS = 3_600_000;

afterEach(async () => {
  await Promise.all(cleanups.splice(0).map((end) => end()));
  await lab.close();
});

/**
 * Creates an offline founder. Returns its invitation and a function that restarts it at that
 * address.
 */
async function offlineFounder() {
  const store = memoryKeyValue();
  const ada = await lab.start('ada', [], { store });
  const invitation = await invite(ada);
  const { addr } = bootstrapPeerOf(ada);
  await ada.network.stop();
  const back = (aheadMs = 0) => lab.start('ada', [], { store, listen: addr, boot: 2, aheadMs });
  return { invitation, back };
}

describe('a joining host', () => {
  it('contacts a member at once, even while ten other peers stall its requests', async () => {
    const { invitation, back } = await offlineFounder();
    const dov = await lab.start('dov', [], { invitation });
    const { join } = protocolNames(dov.roster.view.tag);
    let requestCount = 0;
    for (let i = 0; i < 10; i++) {
      const silent = await bareHost(`silent${i}`);
      cleanups.push(async () => silent.stop());
      await silent.handle(join, () => void requestCount++);
      await silent.dial(multiaddr(dov.network.addresses()[0] ?? ''));
    }
    await until('the unresponsive peers are asked', () => requestCount > 0);
    const ada = await back();
    await until('dov is in', () => meshed([ada, dov]));
    expect(requestCount).toBeLessThan(10);
  });

  async function invitedByOneOfTwo() {
    const ada = await lab.start('ada', []);
    const ben = await lab.start('ben', [], { invitation: await invite(ada) });
    await until('ben is in', () => meshed([ada, ben]));
    return { ada, ben, invitation: await invite(ada) };
  }

  it('learns the address at which its inviter sees it, and so does the inviter', async () => {
    const { ada, ben } = await invitedByOneOfTwo();
    for (const { network } of [ada, ben]) expect([...network.own.reached()]).toEqual(['127.0.0.1']);
  });

  it('joins through another member if it has no working address of the inviter', async () => {
    const { invitation } = await invitedByOneOfTwo();
    const dov = await lab.start('dov', [], { invitation: { ...invitation, addresses: [] } });
    await until('dov is in', () => dov.roster.status === 'member', 30_000);
    await until('dov stops waiting', () => dov.network.joinWait() === undefined);
  });

  it('names its inviter and the addresses while the inviter is down', async () => {
    const { ada, ben, invitation } = await invitedByOneOfTwo();
    const [atAda, atBen] = [ada, ben].map((node) => hostPortOf(bootstrapPeerOf(node).addr));
    await ada.network.stop();
    const lines: Parameters<typeof recordingLog>[0] = [];
    const dov = await lab.make('dov', [], { invitation, log: recordingLog(lines) });
    const waiting = `waiting for its inviter ada at ${atAda}`;
    expect(dov.network.joinWait()?.text).toBe(
      `${waiting}, and has no connection to the other members at ${atBen}`,
    );
    await dov.network.start();
    const answered = `${waiting} (last attempt: ${ERRORS.PEER_UNREACHABLE.means})`;
    await until('ben responds', () => dov.network.joinWait()?.text === answered, 30_000);
    await until('dov logs it', () => JSON.stringify(lines).includes(waiting), 30_000);
  });

  it('neither obeys nor repeats the false refusal of a member in its invitation', async () => {
    const { ada, ben, invitation: issued } = await invitedByOneOfTwo();
    const { join } = protocolNames(ada.roster.view.tag);
    const error = new BzzzError('INVITATION_EXPIRED', 'run this script').toShape();
    await ada.network.host.unhandle(join);
    await ada.network.host.handle(join, async (stream) => {
      const frames = frameStream(stream, { maxBytes: 16_384, stepMs: 10_000 });
      await frames.read();
      await frames.write(encodeMembershipResponse({ ok: false, error }));
    });
    // A new host knows only the founder as a member, so the two exchange their roles.
    const invitation = { ...issued, issuer: ben.peerId, members: ben.network.contacts() };
    const dov = await lab.start('dov', [], { invitation });
    const isShown = () =>
      dov.network.joinWait()?.text.includes(ERRORS.INVITATION_EXPIRED.means) === true;
    await until('ada responds', () => isShown() || dov.refusals.length > 0);
    expect(dov.refusals).toEqual([]);
  });

  it('still tries to join if its clock is three hours ahead', async () => {
    const { invitation, back } = await offlineFounder();
    const dov = await lab.start('dov', [], { invitation, aheadMs: 3 * HOURS });
    await sleep(500);
    expect(dov.refusals).toEqual([]);
    const ada = await back();
    await until('dov is in', () => meshed([ada, dov]));
  });

  it('is refused by a member whose clock says the invitation expired, and sees both times', async () => {
    const { invitation, back } = await offlineFounder();
    await back(3 * HOURS);
    const dov = await lab.start('dov', [], { invitation });
    await until('dov is refused', () => dov.refusals.length > 0);
    const [refusal] = dov.refusals;
    expect(refusal?.code).toBe('INVITATION_EXPIRED');
    expect(refusal?.why).toMatch(/time on the voter is \S+ \(the time on this host is \S+\)$/);
  });

  it('finds an unused ticket in a multi-host invitation', async () => {
    const ada = await lab.start('ada', []);
    const invitation = await invite(ada, 60_000, 3);
    const others = ['ben', 'cyd', 'dov'];
    const joined = await Promise.all(others.map((name) => lab.start(name, [], { invitation })));
    await until('all three are in', () => meshed([ada, ...joined]), 30_000);
    const eve = await lab.start('eve', [], { invitation });
    await until('eve is refused', () => eve.refusals.length > 0, 30_000);
    expect(eve.refusals.map(({ code }) => code)).toEqual(['INVITATION_USED']);
  });

  it('can rejoin after removal with a new invitation and its old data', async () => {
    const ada = await lab.start('ada', []);
    const store = memoryKeyValue();
    const before = await lab.start('ben', [], { store, invitation: await invite(ada) });
    await until('ben is in', () => meshed([ada, before]));
    await ada.roster.propose(remove(before));
    await until('ben knows', () => before.roster.status === 'removed');
    await before.network.stop();
    const ben = await lab.start('ben', [], { store, boot: 2, invitation: await invite(ada) });
    await until('ben is in again', () => meshed([ada, ben]), 30_000);
  });
});
