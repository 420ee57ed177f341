/**
 * Loaded into a daemon to make it a Byzantine member. While the file `lie` exists next to the data
 * directory, it sends replayed, corrupted, oversized and forged messages on every topic and
 * protocol. It writes counts of what it sent to the file `told`.
 */

import { subscribe } from 'node:diagnostics_channel';
import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { PeerId } from '../../../src/base/brands.ts';
import type { Topic } from '../../../src/base/budgets.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { DirectService } from '../../../src/net/direct/direct.ts';
import type { TracedFrame } from '../../../src/net/direct/trace.ts';
import { GossipService } from '../../../src/net/gossip.ts';
import { Network } from '../../../src/net/network.ts';
import { createRng } from '../../sim/random.ts';
import { BAD_STREAMS } from '../bad-streams.ts';
import { CORRUPTIONS, noise } from './lies.ts';

const TICK_MS = 50;
/** Messages per peer per tick. */
const MESSAGES = 5;
/**
 * Ticks between bad streams. Each one closes the connection, which blocks other messages for a
 * while.
 */
const STREAM_TICKS = 10;
const SAMPLES = 32;

const home = dirname(process.env.BZZZ_DATA_DIR ?? '');
const rng = createRng(Number(process.env.LIES_SEED ?? 1));
const sentCounts: Record<string, number> = {};
const samples = new Map<string, Uint8Array[]>();

type Way = 'request' | 'send' | 'note' | 'gossip';
const topics: { readonly topic: string; readonly way: Way }[] = [];

/** Keeps the latest messages of each topic as samples. Peers would discard older ones as stale. */
function remember(topic: string, body: Uint8Array): void {
  const known = samples.get(topic) ?? [];
  known.push(body.slice());
  samples.set(topic, known.slice(-SAMPLES));
}

/** The frame limits, which the sender must exceed without being stopped by its own checks. */
const { gossipBytes, noteBytes, directFrameBytes } = LIMITS;
const TOO_LONG = {
  request: directFrameBytes,
  send: directFrameBytes,
  note: noteBytes + 1,
  gossip: gossipBytes + 1,
};
Object.assign(LIMITS, {
  gossipBytes: 2 * gossipBytes,
  noteBytes: 2 * noteBytes,
  directFrameBytes: 2 * directFrameBytes,
});

const { handle, onNote } = DirectService.prototype;
DirectService.prototype.handle = function (topic, handler) {
  topics.push({ topic, way: 'request' }, { topic, way: 'send' });
  handle.call(this, topic, (from, body) => {
    remember(topic, body);
    return handler(from, body);
  });
};
DirectService.prototype.onNote = function (topic, handler) {
  topics.push({ topic, way: 'note' });
  onNote.call(this, topic, (from, body) => {
    remember(topic, body);
    handler(from, body);
  });
};
subscribe('bzzz.direct.frame', (frame) => {
  const { topic, body } = frame as TracedFrame;
  if (!lying) remember(topic, body);
});
const { subscribe: listen } = GossipService.prototype;
GossipService.prototype.subscribe = function (topic, accept, handler, lowPriority) {
  topics.push({ topic, way: 'gossip' });
  const remembering: typeof handler = (from, body) => {
    remember(topic, body);
    handler(from, body);
  };
  listen.call(this, topic, accept, remembering, lowPriority);
};

let lying = false;
const { start } = Network.prototype;
Network.prototype.start = async function () {
  await start.call(this);
  let ticks = 0;
  saveCounts();
  setInterval(() => {
    lying = existsSync(join(home, 'lie'));
    if (!lying) return;
    for (let i = 0; i < MESSAGES; i++) lie(this);
    if (++ticks % STREAM_TICKS === 0) void badStream(this);
    if (ticks % 20 === 0) saveCounts();
  }, TICK_MS);
};

/** Replaces the file atomically, because the test reads it at any time. */
function saveCounts(): void {
  writeFileSync(join(home, 'told.new'), JSON.stringify(sentCounts));
  renameSync(join(home, 'told.new'), join(home, 'told'));
}

const count = (what: string): void => {
  sentCounts[what] = (sentCounts[what] ?? 0) + 1;
};

/** Sends one bad message to all connected peers. */
function lie({ direct, gossip }: Network): void {
  const { topic, way } = rng.pick(topics);
  const kind = rng.chance(0.02)
    ? 'oversized'
    : rng.pick(Object.keys(CORRUPTIONS) as (keyof typeof CORRUPTIONS)[]);
  const sample = rng.pick(samples.get(topic) ?? [noise(64, rng)]);
  const body =
    kind === 'oversized' ? new Uint8Array(TOO_LONG[way]) : CORRUPTIONS[kind](sample, rng);
  count(`${way} ${topic}`);
  count(kind);
  // Peers may reject the message.
  const ignore = (): void => {};
  if (way === 'gossip') return void gossip.publish(topic, body).catch(ignore);
  for (const peer of direct.connected()) {
    if (way === 'note') direct.note(peer, topic, body);
    else if (way === 'send') direct.send(peer, topic, body, 1_000).catch(ignore);
    else direct.request(peer, topic as Topic, body, 1_000).catch(ignore);
  }
}

let streams = 0;
async function badStream({ host, direct }: Network): Promise<void> {
  const peers = direct.connected();
  if (peers.length === 0) return;
  const peer: PeerId = rng.pick(peers);
  const [connection] = host.getConnections().filter((c) => c.remotePeer.toString() === peer);
  if (connection === undefined) return;
  try {
    const { protocols } = await host.peerStore.get(connection.remotePeer);
    // Go round-robin, so that even a short run covers every protocol.
    const protocol = protocols[streams++ % protocols.length] ?? '';
    const [name, spoil] = rng.pick(Object.entries(BAD_STREAMS));
    count(`stream ${protocol.replace(/\/bzzz\/[^/]*/, '')}`);
    count(name);
    const stream = await connection.newStream(protocol, { signal: AbortSignal.timeout(5_000) });
    await spoil(stream);
  } catch {
    // The peer refused the stream.
  }
}
