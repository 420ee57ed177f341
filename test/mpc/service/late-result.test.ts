/**
 * Tests that an existing result also ends the session on a holder that had to fetch the proposal.
 */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import {
  forever,
  keyEverywhere,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

it.each(['joined', 'taken over'])(
  'S1: an existing result ends the session of a holder that has fetched the proposal and %s',
  async (stage) => {
    cluster = await TestCluster.start(3);
    const [requester, late, silent] = cluster.nodes as [TestNode, TestNode, TestNode];
    const key = { name: 'release', suite: 'ed25519', threshold: 3, parties: 3 };
    await requester.party.createKey(key, forever());
    await keyEverywhere(cluster);
    const request = { key: 'release', message: utf8Bytes('once'), fresh: false };
    const disks = cluster.nodes.map(({ disk }) => new Map(disk));
    const { signature, address } = await requester.party.sign(request, forever());
    await until('it is published', () => cluster.records.byAddress.has(address ?? ''));
    for (const node of cluster.nodes) await cluster.kill(node);
    for (const [i, node] of cluster.nodes.entries()) restoreDisk(node, disks[i]!);
    for (const node of cluster.nodes) await cluster.boot(node);

    const earlierEvents = late.events.length;
    // Events with an author report what another host did.
    const ownEvents = () =>
      late.events.slice(earlierEvents).filter(({ data }) => data.author === undefined);

    // A session that has ended no longer serves its proposal, so the lookup waits for the fetch.
    const hasAnsweredTakeover = () =>
      cluster.net.frames.some(
        ({ from, to, body }) =>
          from === requester.peerId &&
          to === late.peerId &&
          Buffer.from(body).includes('commitment'),
      );
    cluster.net.frames.length = 0;
    cluster.records.beforeLookup = () =>
      until(`the late holder has ${stage}`, () =>
        stage === 'joined' ? late.party.runningSessions > 0 : hasAnsweredTakeover(),
      );

    // The third holder is required but silent, so the result can only come from the DHT.
    let isLost = false;
    let requests = 0;
    cluster.net.tamper = ({ from, to, topic, body }) => {
      if (topic === TOPICS.nonces || from === silent.peerId) return 'drop';
      // Once the requester has the result, one request from the late holder must be enough to get it.
      const isRequest =
        from === late.peerId &&
        to === requester.peerId &&
        Buffer.from(body).includes('commitRequest');
      if (isRequest && requester.party.runningSessions === 0 && ++requests > 1) return 'drop';
      const isFirst = topic === TOPICS.propose && to === late.peerId && !isLost;
      isLost ||= isFirst;
      return isFirst ? 'drop' : 'pass';
    };
    expect((await requester.party.sign(request, forever())).signature).toBe(signature);
    const ends = () =>
      ownEvents().filter(({ kind }) => /\.(?:completed|expired|failed)$/.test(kind));
    await until('its session is over', () => ends().length > 0 && late.party.runningSessions === 0);
    expect(ends().map(({ kind }) => kind)).toEqual(['session.completed']);
  },
);
