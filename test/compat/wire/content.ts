/** Samples of versions, blocks and DHT records. */
import type { VersionId } from '../../../src/base/brands.ts';
import { contentCid } from '../../../src/base/codec.ts';
import { openStatement, signStatement } from '../../../src/dht/blocks/keep-statement.ts';
import { decodeBlockList, encodeBlockList } from '../../../src/dht/blocks/list.ts';
import {
  type BlockRequest,
  type BlockResponse,
  contentPushRpc,
  decodeBlockRequest,
  decodeBlockResponse,
  encodeBlockFrame,
} from '../../../src/dht/blocks/wire.ts';
import { signEvent } from '../../../src/mpc/sessions/events.ts';
import { encodeEvents, eventsKind } from '../../../src/mpc/sessions/events-kind.ts';
import { erasedRpc } from '../../../src/node/records/purge.ts';
import { series, seriesId } from '../../../src/ucxl/address.ts';
import { encodeCovered, readPreamble } from '../../../src/ucxl/encrypted/preamble.ts';
import { eventsAddress } from '../../../src/ucxl/protocol-addresses.ts';
import {
  decodeCandidates,
  decodeOne,
  encodeCandidates,
  encodeOne,
  encodeRecord,
  openTrace,
} from '../../../src/ucxl/records.ts';
import { openVersion, signVersion } from '../../../src/ucxl/versions/store/version.ts';
import * as wire from '../../../src/ucxl/versions/sync/wire.ts';
import { ada } from '../../roster/support.ts';
import {
  bytes,
  clusterId,
  coded,
  peer,
  type Samples,
  sample,
  self,
  sid,
  timeMs,
  variants,
} from './sample.ts';

const at = 'ucxl://shared:notes@lab:handbook/page.md';
const id = '12'.repeat(32) as VersionId;
const parent = '34'.repeat(32) as VersionId;
const incarnation = '56'.repeat(16);
const cid = contentCid(bytes(9));
const pin = cid.toString();
const versions = [bytes(9)];
const contents = [bytes(8)];

const syncStatus = { epoch: 7, members: 5, voters: 6, restored: true } as const;

export const topics: Record<string, Samples> = {
  'storage/push': {
    request: sample(
      { list: bytes(9), words: [bytes(8)], nonce: bytes(16), bytes: bytes(5) },
      contentPushRpc.request.encode,
      contentPushRpc.request.decode,
    ),
    'response with a MAC': sample(
      { t: 'mac', hash: bytes(16) },
      contentPushRpc.response.encode,
      contentPushRpc.response.decode,
    ),
  },
  'versions/new': {
    request: sample({ versions, contents }, wire.encodePush, wire.decodePush),
    'request-with-end': sample(
      { versions, contents, end: { life: incarnation, n: 3 } },
      wire.encodePush,
      wire.decodePush,
    ),
    response: sample(
      {
        taken: ['added', 'known', 'held', 'bare', 'bare held', 'early', 'refused'],
        status: syncStatus,
      },
      wire.encodePushResponse,
      wire.decodePushResponse,
    ),
    'response-with-status': sample(
      { taken: ['added'], status: syncStatus },
      wire.encodePushResponse,
      wire.decodePushResponse,
    ),
  },
  'versions/transfer': {
    request: sample(
      { after: '' },
      wire.transferRpc.request.encode,
      wire.transferRpc.request.decode,
    ),
    response: sample(
      {
        status: syncStatus,
        bytes: 4_096,
        open: 2,
        isDisabled: true,
        page: {
          ballots: [
            {
              at: 'ucxl://shared:a@b:c/d',
              seq: 2,
              promised: 3,
              accepted: { round: 2, proposal: { version: bytes(8), content: bytes(4) } },
            },
          ],
          next: 'ucxl://shared:a@b:c/d',
        },
      },
      wire.transferRpc.response.encode,
      wire.transferRpc.response.decode,
    ),
  },
  'versions/follow': {
    request: sample(
      { life: incarnation, from: 3, hash: bytes(32) },
      wire.encodeFeedRequest,
      wire.decodeFeedRequest,
    ),
    response: sample(
      { life: incarnation, from: 3, end: 4, hash: bytes(32), ids: [id] },
      wire.encodeFeedPage,
      wire.decodeFeedPage,
    ),
    'request with a checkpoint': sample(
      { life: incarnation, from: 3, hash: bytes(32), checkpoint: bytes(9) },
      wire.encodeFeedRequest,
      wire.decodeFeedRequest,
    ),
    'response with a checkpoint': sample(
      { life: incarnation, from: 3, end: 4, hash: bytes(32), checkpoint: bytes(9), ids: [id] },
      wire.encodeFeedPage,
      wire.decodeFeedPage,
    ),
  },
  'versions/ids': {
    request: sample(
      { bytes: ['12'], after: bytes(32), at },
      wire.encodeListRequest,
      wire.decodeListRequest,
    ),
    'request for several addresses': sample<wire.ListRequest>(
      { bytes: [], after: null, addresses: [at, `${at}-2`] },
      wire.encodeListRequest,
      wire.decodeListRequest,
    ),
    'response for several addresses': sample<wire.ListResponse>(
      { sums: new Map(), ids: [], heads: [[id], null], status: syncStatus },
      wire.encodeListResponse,
      wire.decodeListResponse,
    ),
    'request for copies': sample<wire.ListRequest>(
      { bytes: [], after: null, at, copies: true },
      wire.encodeListRequest,
      wire.decodeListRequest,
    ),
    response: sample(
      { sums: new Map([['12', { count: 2, total: 300n }]]), ids: [id], status: syncStatus },
      wire.encodeListResponse,
      wire.decodeListResponse,
    ),
  },
  'versions/get': {
    request: sample(
      { ids: [id], pins: [pin], past: true },
      wire.encodeGetRequest,
      wire.decodeGetRequest,
    ),
    response: sample(
      { done: 2, versions, contents },
      wire.encodeGetResponse,
      wire.decodeGetResponse,
    ),
  },
  'versions/erased': {
    request: coded(erasedRpc.request, { marker: id, pins: ['bafkreia'] }),
    response: coded(erasedRpc.response, { isErased: true }),
  },
  'versions/claim': {
    request: sample(
      { at, seq: 2, id, old: parent, voters: '78'.repeat(32), ends: false },
      wire.encodeReserveRequest,
      wire.decodeReserveRequest,
    ),
    response: sample(
      { answer: 'claimed', by: peer, versions, status: syncStatus },
      wire.encodeReserveResponse,
      wire.decodeReserveResponse,
    ),
    'request with a round': sample<wire.ReserveRequest>(
      { at, seq: 2, id, old: parent, voters: '78'.repeat(32), ends: false, round: 3 },
      wire.encodeReserveRequest,
      wire.decodeReserveRequest,
    ),
    'response with a promise': sample<wire.ReserveResponse>(
      {
        answer: 'yes',
        by: null,
        versions: [],
        promised: 3,
        accepted: { round: 2, proposal: { version: bytes(9) } },
        status: syncStatus,
      },
      wire.encodeReserveResponse,
      wire.decodeReserveResponse,
    ),
  },
  'versions/accept': {
    request: sample<wire.AcceptRequest>(
      { voters: '78'.repeat(32), round: 3, proposal: { version: bytes(9), content: bytes(4) } },
      wire.encodeAcceptRequest,
      wire.decodeAcceptRequest,
    ),
    response: sample<wire.AcceptAnswer>(
      'yes',
      wire.encodeAcceptResponse,
      wire.decodeAcceptResponse,
    ),
  },
};

const kind = eventsKind(clusterId, 'lab');
const rules = { kinds: [kind], isKnown: () => true };
const address = eventsAddress('lab', sid, self);
const event = signEvent(clusterId, ada, sid, undefined, { kind: 'joined', timeMs, data: {} });
const facts = { type: '', time: null, expires: null, pin };

export const protocols: Record<string, Samples> = {
  blocks: {
    ...variants('t', encodeBlockFrame, decodeBlockRequest, [
      { t: 'hold', list: bytes(9), words: [bytes(8)] },
      { t: 'pull', blocks: [{ cid, from: 3 }] },
      { t: 'wish', word: bytes(8) },
    ]),
    'hold with a proof': sample<BlockRequest>(
      { t: 'hold', list: bytes(9), words: [bytes(8)], nonce: bytes(16) },
      encodeBlockFrame,
      decodeBlockRequest,
    ),
    ...variants('t', encodeBlockFrame, decodeBlockResponse, [
      { t: 'raw' },
      { t: 'missing' },
      { t: 'held' },
      { t: 'refused', code: 'BUSY' },
      { t: 'gone', words: [bytes(8)] },
      { t: 'mac', hash: bytes(16) },
      { t: 'busy' },
    ]),
    'hold with a MAC': sample<BlockRequest>(
      { t: 'hold', list: bytes(9), nonce: bytes(16) },
      encodeBlockFrame,
      decodeBlockRequest,
    ),
    'progress in bytes': sample<BlockResponse>(
      { t: 'progress', bytes: 7 },
      encodeBlockFrame,
      decodeBlockResponse,
    ),
  },
  // The frames are those of libp2p. These are the values of the records in them.
  kad: {
    'single record': sample(
      { series: at, body: bytes(9) },
      (record) => encodeOne(record.series, record.body),
      decodeOne,
    ),
    'record per author': sample(
      { series: at, candidates: [{ author: peer, body: bytes(9) }] },
      (record) => encodeCandidates(record.series, record.candidates),
      decodeCandidates,
    ),
    'session events': sample(
      { writer: self, bytes: encodeEvents([event]) },
      (copy) => encodeRecord(rules, kind, address, { ...facts, ...copy }),
      (value) => openTrace(rules, seriesId(series(address)), value),
    ),
  },
};

export const payloads: Record<string, Samples> = {
  content: {
    version: sample(
      {
        at,
        seq: 2,
        parents: [parent],
        timeMs,
        pin,
        size: 9,
        type: 'text/plain',
        request: incarnation,
      },
      (body) => signVersion(ada, clusterId, body).envelope,
      (envelope) => openVersion(clusterId, envelope),
    ),
    'version by a user': sample(
      { at, seq: 1, parents: [], timeMs, pin: null, size: 0, type: 'text/plain', by: 'ada' },
      (body) => signVersion(ada, clusterId, body).envelope,
      (envelope) => openVersion(clusterId, envelope),
    ),
    'block list': sample({ size: 9, chunks: [pin] }, encodeBlockList, decodeBlockList),
    'keep statement': sample(
      { root: pin, keep: true, at: timeMs },
      (statement) => signStatement(clusterId, ada, statement).bytes,
      (envelope) => openStatement(clusterId, envelope),
    ),
    'encryption header': sample(
      { at, readers: [{ peer, box: bytes(80) }], check: bytes(32) },
      ({ readers, check }) => Uint8Array.of(...encodeCovered(at, readers), ...check),
      readPreamble,
    ),
  },
};
