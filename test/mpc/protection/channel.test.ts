/** One session's channel, with the test as the network. A guarded packet is its author's peer id. */
import { afterAll, expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { Channel, type ChannelRules } from '../../../src/mpc/runtime/channel.ts';
import { decodeFrame, encodeFrame, type Hello } from '../../../src/mpc/runtime/channel-wire.ts';
import type { Services } from '../../../src/mpc/runtime/services.ts';
import { forever, type TestNode, until } from '../service/cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key } from '../service/key-fixture.ts';
import { protect } from '../service/protect.ts';
import { savedShare } from '../service/recovery-fixture.ts';

const { cluster, nodes } = await KeyFixture.start(3);
afterAll(() => cluster.stop());
const [a, b, c] = nodes;
await until('the share is active', () => b.party.key(key).status === 'active');
const old = await savedShare(b);
await protect(nodes);
await a.party.changeKey({ key }, forever());
await converged(nodes, 1);

const packetOf = ({ peerId }: TestNode): Uint8Array => utf8Bytes(peerId);

async function open(
  node: TestNode,
  options: Partial<ChannelRules & Services> & { sid?: string } = {},
) {
  const sent: Uint8Array[] = [];
  const errors: string[] = [];
  const channel = new Channel(
    {
      isProtected: true,
      link: entryAt(node).key,
      guardedAuthor: (packet) => (Buffer.from(packet).toString() as PeerId) || undefined,
      ...options,
    },
    {
      sid: (options.sid ?? 'one') as SessionId,
      parties: idsOf(nodes),
      proposer: a.peerId,
      transmit: (_to, message) => sent.push(message),
      acceptsRelayed: () => false,
      fail: ({ message }) => errors.push(message),
    },
    { ...node.party.kinds.dkg.context, ...options },
  );
  channel.start();
  await until('the hello is sent', () => sent.length > 0);
  return { channel, sent, errors, hello: sent.pop()! };
}

async function connect() {
  const [atA, atB] = [await open(a), await open(b)];
  atA.channel.receive(b.peerId, atB.hello);
  atB.channel.receive(a.peerId, atA.hello);
  return { atA, atB };
}

const withKey = (hello: Uint8Array, fill: number): Uint8Array =>
  encodeFrame({ ...(decodeFrame(hello) as Hello), key: new Uint8Array(32).fill(fill) });

it('delivers a packet only to the one-time key that it accepted first', async () => {
  const { atA, atB } = await connect();
  const twin = await open(b);
  twin.channel.receive(a.peerId, atA.hello);
  atA.channel.receive(b.peerId, twin.hello);
  atA.channel.send([b.peerId, c.peerId], packetOf(a));
  expect(atA.sent).toHaveLength(1);
  const frame = atA.sent[0]!;
  expect(Buffer.from(frame).includes(a.peerId)).toBe(false);
  expect(twin.channel.receive(a.peerId, frame)).toBeUndefined();
  expect(atB.channel.receive(a.peerId, frame)).toEqual(packetOf(a));
});

it('ignores guarded packets that are in plaintext, modified, or from another author', async () => {
  const { atA, atB } = await connect();
  atB.channel.send([a.peerId], packetOf(c));
  atB.channel.send([a.peerId], packetOf(b));
  const [relayed, own] = atB.sent as [Uint8Array, Uint8Array];
  for (const message of [packetOf(b), relayed, own.with(-1, own.at(-1)! ^ 1), own.slice(0, 9)])
    expect(atA.channel.receive(b.peerId, message)).toBeUndefined();
  expect(atA.channel.receive(b.peerId, own)).toEqual(packetOf(b));
  expect(atA.channel.receive(b.peerId, new Uint8Array())).toHaveLength(0);
});

const oldShares = { open: async () => old.share } as unknown as Services['shares'];

it.each([
  ['an earlier share', async () => (await open(b, { shares: oldShares })).hello],
  ["another holder's share", async () => (await open(c, { self: b.peerId })).hello],
  ['the proof of another session', async () => (await open(b, { sid: 'two' })).hello],
  ['another one-time key', async () => withKey((await open(b)).hello, 9)],
])('rejects a hello with %s', async (_, forge) => {
  const { channel, sent, errors } = await open(a);
  channel.send([b.peerId], packetOf(a));
  channel.receive(b.peerId, await forge());
  expect(errors).toEqual([expect.stringContaining('does not match its current share')]);
  expect(sent.map((frame) => decodeFrame(frame).type)).toEqual(['reject']);
});

it('rejects a share where only passes count', async () => {
  const { channel, errors } = await open(a, { link: undefined });
  channel.receive(b.peerId, (await open(b)).hello);
  expect(errors).toEqual([expect.stringContaining('needs a pass')]);
});

it('rejects a one-time key of low order', async () => {
  const { channel, errors } = await open(a, { exempt: [b.peerId] });
  channel.receive(b.peerId, withKey((await open(b)).hello, 0));
  expect(errors).toEqual([expect.stringContaining('the one-time key is invalid')]);
});
