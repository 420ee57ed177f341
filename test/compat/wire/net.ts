/** Samples of the transport, of announcements and of the small services of a node. */

import { syncRpc as accessRpc } from '../../../src/access/replication/wire.ts';
import { openCheckpoint, signCheckpoint } from '../../../src/audit/checkpoint.ts';
import * as witness from '../../../src/audit/witness.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { digestsRpc, pushRpc, recordOfferRpc } from '../../../src/dht/anti-entropy/wire.ts';
import { surveyRpc } from '../../../src/dht/blocks/survey.ts';
import { kadInit } from '../../../src/dht/kad/kad-init.ts';
import { storeRpc } from '../../../src/dht/kad/replica-batches.ts';
import { spaceRpc } from '../../../src/dht/peer-space.ts';
import {
  type Announcement,
  signAnnouncement,
  verifyAnnouncement,
} from '../../../src/net/announcement.ts';
import * as lookup from '../../../src/net/announcement-lookup.ts';
import { ackSchema, syncSchema } from '../../../src/net/announcer.ts';
import { tailRpc } from '../../../src/net/channel-gaps.ts';
import { channelWire } from '../../../src/net/channels.ts';
import { ClockSkew } from '../../../src/net/clock-skew.ts';
import {
  ConnectionMonitor,
  type ConnectionMonitorDeps,
} from '../../../src/net/connection-monitor.ts';
import * as dialBack from '../../../src/net/diagnostics/dial-back.ts';
import { decodeDirectFrame, encodeDirectFrame } from '../../../src/net/direct/wire.ts';
import { type Position, Positions } from '../../../src/net/positions.ts';
import { headerSchema } from '../../../src/net/relay.ts';
import { encodeFrame, FrameDecoder } from '../../../src/net/wire/frames.ts';
import { protocolNames } from '../../../src/net/wire/protocols.ts';
import * as handover from '../../../src/node/handover/requests.ts';
import { keyUsageRpc } from '../../../src/node/key-usage.ts';
import * as repairs from '../../../src/node/leader-tasks/repairs.ts';
import { ada } from '../../roster/support.ts';
import { testSettings } from '../../support/settings.ts';
import { quietLogger, testClock } from '../../support/world.ts';
import {
  bytes,
  chain,
  clusterId,
  coded,
  epoch,
  keyId,
  peer,
  plain,
  type Samples,
  sample,
  self,
  term,
  timeMs,
  variants,
} from './sample.ts';

/**
 * A fake connection to one peer. It captures the messages of components without a separate encoder.
 */
function noteLink() {
  const sent: Uint8Array[] = [];
  let handler: (from: PeerId, body: Uint8Array) => void;
  const direct: ConnectionMonitorDeps['direct'] = {
    note: (_to, _topic, body) => sent.push(body) > 0,
    onNote: (_topic, registered) => {
      handler = registered;
    },
    connected: () => [peer],
    lastFrameAt: () => 0,
    lastProgressAt: () => 0,
    onPeer: () => () => {},
  };
  return { direct, sent, receive: (body: Uint8Array) => handler(peer, body) };
}

function clockNote(wallMs: number): Uint8Array {
  const { direct, sent } = noteLink();
  new ClockSkew({
    direct,
    log: quietLogger,
    settings: testSettings(),
    clock: testClock(wallMs),
  }).start();
  return sent[0]!;
}

function readClockNote(note: Uint8Array): number | undefined {
  const { direct, receive } = noteLink();
  const clocks = new ClockSkew({
    direct,
    log: quietLogger,
    settings: testSettings(),
    clock: testClock(0),
  });
  receive(note);
  return clocks.offsetsMs().get(peer);
}

/** A host that has just sent its first ping. */
function pinging(piggyback?: Positions) {
  const link = noteLink();
  const clock = testClock();
  const monitor = new ConnectionMonitor(
    { everyMs: 1_000, deadMs: 5_000, noStreamMs: 5_000, measureMs: 5_000 },
    {
      self: peer,
      ...(piggyback && { piggyback }),
      direct: link.direct,
      clock,
      log: quietLogger,
      settings: testSettings(),
      connectedMembers: () => [],
      disconnect: () => {},
    },
  );
  monitor.tick();
  return { ...link, clock, pulse: monitor };
}

const ping = () => pinging().sent[0]!;

function replyTo(note: Uint8Array): Uint8Array {
  const { receive, sent } = pinging();
  receive(note);
  return sent[1]!;
}

const positionsAt = (own: Position) =>
  new Positions({
    clock: testClock(),
    own: () => own,
    announced: () => undefined,
    exchange: async () => {},
  });

function positionIn(note: Uint8Array): Position | undefined {
  const positions = positionsAt({ rosterEpoch: epoch });
  pinging(positions).receive(note);
  return positions.of(peer);
}

function roundTripMs(reply: Uint8Array): number | null {
  const { receive, clock, pulse: monitor } = pinging();
  clock.advance(40);
  receive(reply);
  return monitor.rtt(peer);
}

const announcement: Announcement = {
  v: 1,
  peerId: self,
  boot: 3,
  seq: 4,
  run: bytes(8),
  addrs: ['/ip4/192.0.2.1/tcp/4750'],
  role: 'persistent',
  partyReady: true,
  draining: false,
  capabilities: { suites: ['ed25519'], protocols: ['wire/2'] },
  load: 1,
  term,
  resources: { freeMemory: 0.5, cpus: 4, load1: 0.25 },
  rosterEpoch: epoch,
  version: '0.2.0',
  name: 'host-a',
  settings: [['dht.replication', '3']],
  echo: peer,
};

const announced = (announcement: Announcement) =>
  sample(
    announcement,
    (value) => signAnnouncement(clusterId, ada, value),
    (envelope) => verifyAnnouncement(clusterId, envelope),
  );

export const topics: Record<string, Samples> = {
  announce: {
    message: announced(announcement),
    restored: announced({ ...announcement, restored: 'voter' }),
    programs: announced({ ...announcement, programs: { ready: ['worker'], failed: ['cron'] } }),
    notify: announced({ ...announcement, notify: { receiver: 'ab'.repeat(8), sinceMs: 1_000 } }),
  },
  'announce/sync': { message: plain(syncSchema, [{ age: 20, sealed: bytes(9) }]) },
  'announce/heard': { message: plain(ackSchema, { seq: 4 }) },
  'announce/ask': {
    request: plain(lookup.requestSchema, { v: 1, peer }),
    response: plain(lookup.responseSchema, { v: 1, heard: { age: 20, sealed: bytes(9) } }),
    'response, unknown host': plain(lookup.responseSchema, { v: 1, heard: null }),
  },
  'audit/seal': {
    message: sample(
      { seq: 12, hash: 'ef'.repeat(32), timeMs },
      (head) => signCheckpoint(clusterId, ada, head),
      (seal) => openCheckpoint(clusterId, seal),
    ),
  },
  // The request has no body.
  'audit/seals': { response: plain(witness.checkpointsSchema, { seals: [bytes(9)] }) },
  'audit/inherit': {
    request: coded(witness.inheritRpc.request, { seals: [bytes(9)] }),
    response: coded(witness.inheritRpc.response, {}),
  },
  'handover/pull': {
    request: coded(handover.pullRpc.request, { run: bytes(8), source: peer }),
    response: coded(handover.pullRpc.response, { isDone: false, storedBytes: 9 }),
  },
  'handover/push': {
    request: coded(handover.pushRpc.request, { run: bytes(8) }),
    response: coded(handover.pushRpc.response, { isDone: true }),
  },
  'access/sync': {
    request: coded(accessRpc.request, { after: 'ef'.repeat(32) }),
    'request, invited': coded(accessRpc.request, { after: null, invited: 'ef'.repeat(32) }),
    response: coded(accessRpc.response, {
      head: 'ef'.repeat(32),
      isSuspended: false,
      address: { pin: `${'A'.repeat(43)}=`, endpoints: ['192.0.2.1:4001'] },
      lists: [bytes(9)],
    }),
  },
  'audit/key-use': {
    request: sample({ keyId }, keyUsageRpc.request.encode, keyUsageRpc.request.decode),
    response: sample(
      {
        sinceMs: timeMs,
        requesters: [{ peerId: peer, count: 3, lastMs: timeMs, clients: ['token ci'] }],
        credentialCount: 1,
        credentials: [{ messageHash: 'ef'.repeat(32), what: 'a certificate', untilMs: null }],
        tokens: [{ name: 'ci', usedMs: timeMs }],
      },
      keyUsageRpc.response.encode,
      keyUsageRpc.response.decode,
    ),
  },
  channel: {
    'message, numbered': coded(channelWire, {
      v: 1,
      channel: 'deploy',
      timeMs,
      data: utf8Bytes('web 1.4'),
      sequence: { run: new Uint8Array(8).fill(7), boot: 2, count: 3 },
    }),
  },
  'channel/tail': {
    request: coded(tailRpc.request, { run: new Uint8Array(8).fill(7), boot: 2, count: 3 }),
    response: coded(tailRpc.response, {}),
  },
  clock: { message: sample(timeMs, clockNote, readClockNote) },
  pulse: {
    request: sample(Uint8Array.of(1, 0, 0, 0, 1), ping, replyTo),
    response: sample(40, () => replyTo(ping()), roundTripMs),
    'request, position': sample(
      { rosterEpoch: epoch, term },
      (position) => pinging(positionsAt(position)).sent[0]!,
      positionIn,
    ),
  },
  'dial/back': {
    request: plain(dialBack.requestSchema, { v: 1 }),
    response: plain(dialBack.responseSchema, {
      dialled: { address: '192.0.2.1:4750', reach: 'open' },
    }),
    'response, not dialled': plain(dialBack.responseSchema, { dialled: null }),
    'response with gaps': plain(dialBack.responseSchema, {
      dialled: null,
      gaps: ['no-passphrase'],
    }),
  },
  'records/store': {
    request: coded(storeRpc.request, {
      v: 1,
      records: [{ key: bytes(8), value: bytes(16), ageMs: 9 }],
    }),
    response: coded(storeRpc.response, { v: 1, values: [bytes(16), null] }),
  },
  'records/digests': {
    request: coded(digestsRpc.request, { v: 1, root: bytes(32) }),
    response: coded(digestsRpc.response, { v: 1, digests: [['0a', { n: 9, sum: bytes(32) }]] }),
    'response, equal': coded(digestsRpc.response, { v: 1, digests: null }),
  },
  'records/offer': {
    request: coded(recordOfferRpc.request, { v: 1, ids: bytes(40) }),
    response: coded(recordOfferRpc.response, { v: 1, wanted: Uint8Array.of(1, 0) }),
  },
  'records/push': {
    request: coded(pushRpc.request, {
      v: 1,
      records: [{ key: bytes(8), value: bytes(16), ageMs: 9 }],
    }),
    response: coded(pushRpc.response, {
      v: 1,
      outcomes: ['stored', 'declined', 'invalid', bytes(16)],
    }),
  },
  'storage/space': {
    request: coded(spaceRpc.request, { isChanged: false }),
    response: coded(spaceRpc.response, {
      records: { quota: 1, capacity: 2 },
      small: { quota: 3, capacity: 4 },
      large: { quota: 5, share: 6, count: 7 },
      isDiskFailing: false,
    }),
  },
  'storage/held': {
    request: coded(surveyRpc.request, { roots: ['bafkreia', 'bafkreib'] }),
    response: coded(surveyRpc.response, { held: [0, 1_234] }),
  },
  'records/repair': {
    request: plain(repairs.orderSchema, { v: 1, changed: [peer] }),
    response: plain(repairs.reportSchema, { v: 1, checked: 9, whole: 8 }),
  },
};

const topic = 'mpc/certs';
const body = bytes(3);

export const protocols: Record<string, Samples> = {
  direct: variants('kind', encodeDirectFrame, decodeDirectFrame, [
    { kind: 'hello', v: 1, boot: 3, instance: bytes(16), got: { instance: bytes(16, 8), seq: 9 } },
    { kind: 'ack', seq: 1 },
    { kind: 'note', topic, body },
    { kind: 'msg', seq: 1, topic, body },
    { kind: 'request', seq: 1, id: 2, topic, body },
    { kind: 'response', seq: 1, id: 2, body },
    {
      kind: 'error',
      seq: 1,
      id: 2,
      error: {
        code: 'BUSY',
        message: 'busy',
        why: 'load',
        try: 'retry',
        details: { rule: 'rate' },
      },
    },
  ]),
  relay: {
    'to the relay': plain(headerSchema, { way: 'to', peer }),
    'from the relay': plain(headerSchema, { way: 'from', peer }),
  },
};

const { topic: gossipTopic, gossip, ping: pingId, ...names } = protocolNames(chain.view.tag);

/** Two hosts must agree on these before they can exchange any message. */
const identifiers = {
  ...names,
  'standard gossip': gossip,
  'standard ping': pingId,
  topic: gossipTopic('announce'),
  kad: kadInit(chain.view.tag, []).protocol!,
};

export const payloads: Record<string, Samples> = {
  stream: {
    'length prefix': sample(body, encodeFrame, (frame) => new FrameDecoder(16).push(frame)[0]),
  },
  identifier: Object.fromEntries(
    Object.entries(identifiers).map(([name, id]) => [
      name,
      sample(id, utf8Bytes, (text) => new TextDecoder().decode(text)),
    ]),
  ),
};
