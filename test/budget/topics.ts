/**
 * Generators for each peer topic. Each `n` gives a different valid request, and a hostile response
 * that is well-formed and within the size limit but false. The member mallory sends both.
 */

import { signCheckpoint } from '../../src/audit/checkpoint.ts';
import type { ChangeId, Epoch, KeyId, SessionId, Term, VersionId } from '../../src/base/brands.ts';
import type { Topic } from '../../src/base/budgets.ts';
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';
import { contentPin, encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { rangeName } from '../../src/base/reconciliation.ts';
import {
  digestsRpc,
  OFFER_IDS,
  PUSH_RECORDS,
  pushRpc,
  recordOfferRpc,
} from '../../src/dht/anti-entropy/wire.ts';
import { signStatement } from '../../src/dht/blocks/keep-statement.ts';
import { encodeBlockList } from '../../src/dht/blocks/list.ts';
import { SURVEY_ROOTS } from '../../src/dht/blocks/survey.ts';
import { contentPushRpc } from '../../src/dht/blocks/wire.ts';
import { BATCH_RECORDS, storeRpc } from '../../src/dht/kad/replica-batches.ts';
import { ID_BYTES } from '../../src/dht/storage/record-index.ts';
import { signSnapshot } from '../../src/election/jobs/snapshot.ts';
import { jobRpc } from '../../src/election/jobs/wire.ts';
import { leaderWire } from '../../src/election/leader-wire.ts';
import { encodeMessage } from '../../src/election/wire.ts';
import { keyStateWire } from '../../src/mpc/changes/key-state-wire.ts';
import { encodeChanges } from '../../src/mpc/changes/wire.ts';
import { signJoinToken } from '../../src/mpc/join-token.ts';
import { signProposal } from '../../src/mpc/proposal.ts';
import { decryptRpc } from '../../src/mpc/protocols/decrypt/wire.ts';
import { inventoryRpc, keyRecoveryRpc } from '../../src/mpc/protocols/dkg/recovery-wire.ts';
import { writeItems } from '../../src/mpc/protocols/sign/details.ts';
import { encodeNonceRequest, signBatch } from '../../src/mpc/protocols/sign/nonces/batch.ts';
import { offerRpc } from '../../src/mpc/protocols/sign/ot-setups.ts';
import { receiptsRpc, recheckMessage } from '../../src/mpc/redundancy/receipt.ts';
import { hostSealRpc, sealSetsRpc } from '../../src/mpc/redundancy/seal-wire.ts';
import { protectionRpc, replacementMessage } from '../../src/mpc/replacement/wire.ts';
import { decisionMessage } from '../../src/mpc/runtime/decisions.ts';
import { wire as mpc } from '../../src/mpc/runtime/wire.ts';
import { signEvent } from '../../src/mpc/sessions/events.ts';
import { readRpc, writeRpc } from '../../src/mpc/spending/wire.ts';
import { type Announcement, signAnnouncement } from '../../src/net/announcement.ts';
import { channelWire } from '../../src/net/channels.ts';
import { endorseRpc } from '../../src/roster/endorsements.ts';
import { encodeQuery, encodeReply } from '../../src/roster/invitation-wire.ts';
import { encodeLeave } from '../../src/roster/join-wire.ts';
import { recoverRpc } from '../../src/roster/recovery-wire.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { EDWARDS, hashToScalar } from '../../src/threshold/decrypt/groups.ts';
import { OFFER_BYTES } from '../../src/threshold/dkls/base-ot.ts';
import { signVersion } from '../../src/ucxl/versions/store/version.ts';
import * as versions from '../../src/ucxl/versions/sync/wire.ts';
import { type Costs, hash, hex, many, page } from './row.ts';
import type { World } from './world.ts';

type Generator = (n: number, world: World) => Uint8Array;

export type TopicRow = Costs & { readonly request: Generator } & (
    | { readonly via: 'request'; readonly response: Generator }
    /** Messages without a response. `send` still waits for the handler. */
    | { readonly via: 'send' | 'note' | 'gossip' }
  );

const ask = (request: Generator, response: Generator, costs: Costs = {}): TopicRow => ({
  via: 'request',
  request,
  response,
  ...costs,
});

const clusterOf = ({ target }: World) => target.node.roster.view.clusterId;
const termOf = ({ target }: World) => target.node.leadership.election.term as Term;
const epochOf = ({ target }: World) => target.node.roster.view.epoch;
const junk = (count: number, bytes: number) => many(count, () => random.bytes(bytes));
const id16 = (n: number) => hash(n).slice(0, 16);

function keyOf({ target }: World) {
  const [key] = target.node.party.keys();
  if (key === undefined) throw new Error('there is no key');
  return { keyId: key.keyId as KeyId, parties: key.parties as never };
}

function announcement(n: number, world: World): Uint8Array {
  const { node, peerId, signer } = world.mallory;
  const own = node.network.announcer.entry(peerId)?.announcement as Announcement;
  return signAnnouncement(clusterOf(world), signer, { ...own, seq: 1_000_000 + n });
}

const itemFields = (n: number) =>
  writeItems([{ message: hash(n), origin: { by: 'owner', remainingMs: 2_000 } }]);

function proposal(n: number, world: World, purpose: string) {
  const fields = {
    v: 2,
    kind: 'sign',
    clusterId: clusterOf(world),
    proposer: world.mallory.peerId,
    rosterEpoch: epochOf(world),
    ttlMs: 2_000,
    nonce: id16(n),
    keyId: keyOf(world).keyId,
    keyEpoch: 0,
    suite: 'ed25519',
    threshold: 2,
    purpose,
    items: [{ messageHash: sha256(hash(n)) }],
    detailsHash: sha256(itemFields(n).details),
    fresh: false,
  } as const;
  return signProposal(fields, world.mallory.signer);
}

/** One proposal in twenty is accepted and then abandoned. The key's rules refuse the others. */
function proposeFrame(n: number, world: World): Uint8Array {
  const { sid, envelope } = proposal(n, world, n % 20 === 0 ? '' : `purpose ${n}`);
  const { signer } = world.mallory;
  const token = signJoinToken(clusterOf(world), sid, keyOf(world).parties, 2_000, {
    signer,
    random,
  });
  return mpc.propose({ proposal: envelope, token, message: null, ...itemFields(n) });
}

/** A change to an unknown key, which makes the receiver request certificates. */
function unknownChange(n: number): Uint8Array {
  const body = encode({ v: 1, keyId: hex(n), number: 1, before: hash(n), terms: null });
  return encodeChanges([{ body, consents: [], denials: [] }]);
}

/** Two versions with the same number at one address: a fork, which is an audit event. */
function fork(n: number, world: World): Uint8Array {
  const content = hash(n);
  const body = { at: page(n), seq: 1, parents: [], pin: contentPin(content), size: 32, type: '' };
  const envelopes = [1, 2].map(
    (timeMs) => signVersion(world.mallory.signer, clusterOf(world), { ...body, timeMs }).envelope,
  );
  return versions.encodePush({ versions: envelopes, contents: [content] });
}

const termed = (world: World) => ({ v: 1, term: termOf(world) }) as const;
const job = (n: number) => ({ id: `job-${n}`, kind: 'index', subject: page(n) }) as const;
const attempts = (n: number) => many(64, (i) => ({ id: `job-${n}-${i}`, attempt: 1 }));
const jobIds = (n: number) => attempts(n).map(({ id }) => id);
const versionIds = (n: number) => many(64, (i) => hex<VersionId>(n * 64 + i));
const refusal = (n: number) => ({ code: 'BUSY' as const, message: `${n} `.repeat(100) });
const lostReport = ({ id }: { id: string }) =>
  ({ id, attempt: 1, outcome: 'failed', text: 'x'.repeat(200) }) as const;

export const TOPIC_ROWS: Readonly<Record<Topic, TopicRow>> = {
  announce: { via: 'gossip', request: announcement },
  'announce/sync': {
    via: 'send',
    request: (n, world) => encode([{ age: 0, sealed: announcement(n, world) }]),
  },
  'announce/heard': { via: 'send', request: (seq) => encode({ seq }) },
  'announce/ask': ask(
    (n, { honest }) => encode({ v: 1, peer: honest.peerId, n }),
    (n, world) => encode({ v: 1, heard: { age: 0, sealed: announcement(n, world) } }),
  ),
  'audit/seal': {
    via: 'send',
    request: (n, world) =>
      signCheckpoint(clusterOf(world), world.mallory.signer, { seq: n, hash: hex(n), timeMs: n }),
  },
  'access/sync': ask(
    (n) => encode({ after: hex(n), invited: hex(n) }),
    (n) => encode({ head: hex(n), isSuspended: false, address: null, lists: junk(4, 512) }),
  ),
  'ca/acme': ask(
    (n, world) => {
      const keyId = world.target.node.authorities.list()[0]?.state.key.keyId;
      return encode({ op: 'status', keyId, serial: hex(n).slice(0, 40) });
    },
    () => encode({ results: many(60, (index) => ({ index, type: 'dns-01' })) }),
  ),
  'ca/sync': ask(
    (n, world) => {
      const keyId = world.target.node.authorities.list()[0]?.state.key.keyId;
      return encode({ op: 'search', keyId, filter: { name: `${n}.lab` }, after: '' });
    },
    (n) => encode({ summary: { chain: '', lists: [hex(n)], inventory: hex(n), isWaiting: false } }),
  ),
  'audit/inherit': ask(
    (n, world) => {
      const head = { seq: n, hash: hex(n), timeMs: n };
      return encode({ seals: [signCheckpoint(clusterOf(world), world.honest.signer, head)] });
    },
    () => encode({}),
  ),
  'handover/pull': ask(
    (n, { honest }) => encode({ run: hash(n).slice(0, 8), source: honest.peerId }),
    (n) => encode({ isDone: false, storedBytes: n }),
  ),
  'handover/push': ask(
    (n) => encode({ run: hash(n).slice(0, 8) }),
    () => encode({ isDone: false }),
  ),
  'audit/seals': ask(
    (n) => encode({ n }),
    () => encode({ seals: junk(4, 512) }),
  ),
  'audit/key-use': ask(
    (n, world) => encode({ keyId: keyOf(world).keyId, n }),
    (n) => encode({ sinceMs: n, requesters: [], credentialCount: n, credentials: [], tokens: [] }),
  ),
  pulse: { via: 'note', request: (n) => Uint8Array.of(0, ...hash(n).slice(0, 4)) },
  clock: { via: 'note', request: (n) => new Uint8Array(Float64Array.of(n).buffer).reverse() },
  channel: {
    via: 'gossip',
    request(n, { mallory }) {
      const timeMs = Math.floor(mallory.node.deps.clock.wallMs());
      const sequence = { run: new Uint8Array(8), boot: 1, count: n + 1 };
      const data = random.bytes(8_192);
      return channelWire.encode({ v: 1, channel: `c${n}`, timeMs, data, sequence });
    },
  },
  'channel/tail': ask(
    (n) => encode({ run: hash(n).slice(0, 8), boot: 1, count: n }),
    () => encode({}),
  ),
  'dial/back': ask(
    (n) => encode({ v: 1, n }),
    () => encode({ dialled: null }),
  ),
  'roster/petition': ask(
    // A request to leave that names an admission which never happened.
    (n, world) =>
      encodeLeave(clusterOf(world), world.mallory.signer, {
        since: (1_000 + n) as Epoch,
        have: 0 as Epoch,
      }),
    (epoch) => encode({ v: 1, ok: true, epoch, entries: junk(64, 1_024) }),
  ),
  'roster/invitation': ask(
    (n) => encodeQuery(id16(n)),
    () => encodeReply('issued'),
  ),
  'roster/endorse': ask(
    (n, { mallory }) =>
      endorseRpc.request.encode({
        v: 1,
        prev: hash(n),
        change: { kind: 'promote', peer: mallory.peerId },
      }),
    () => endorseRpc.response.encode({ v: 1, endorsement: null }),
  ),
  'roster/recover': ask(
    (n, { mallory }) =>
      recoverRpc.request.encode({ v: 1, voters: [mallory.peerId], prev: hash(n), signatures: [] }),
    () => recoverRpc.response.encode({ v: 1, signatures: junk(16, 512) }),
  ),
  election: {
    via: 'note',
    request: (n, world) =>
      encodeMessage({
        type: 'vote',
        term: (termOf(world) + n) as Term,
        transfer: true,
        rosterTerm: termOf(world),
        epoch: epochOf(world),
      }),
  },
  'election/propose': ask(
    (n, { honest }) =>
      leaderWire.propose.encode({
        change: { kind: 'remove', peer: honest.peerId, reason: 'removed' },
        invitationId: null,
        have: n as Epoch,
        waitMs: 100,
      }),
    (n) => leaderWire.proposed.encode({ epoch: n as Epoch, entries: junk(64, 1_024) }),
  ),
  'election/transfer': ask(
    (n, { mallory }) => encode({ to: mallory.peerId, force: true, n }),
    (n) => leaderWire.term.encode({ term: n as Term }),
  ),
  'election/step-down': ask(
    (n) => encode({ n }),
    (n) => leaderWire.term.encode({ term: n as Term }),
  ),
  'election/certificate': ask(
    (n) => leaderWire.term.encode({ term: n as Term }),
    () => leaderWire.certificate.encode({ certificate: random.bytes(3_000) }),
  ),
  'jobs/submit': ask(
    (n, world) => jobRpc.submit.request.encode({ ...termed(world), ...job(n) }),
    (n) =>
      jobRpc.submit.response.encode({
        v: 1,
        job: {
          ...job(n),
          state: 'done',
          owner: null,
          term: n,
          attempt: n,
          createdAt: '',
          endedAt: null,
          result: null,
        },
      }),
    // Each write of the job table stores a new snapshot. The table's size is bounded.
    { storedBytes: 32_768 },
  ),
  'jobs/begin': ask(
    (n, world) => jobRpc.begin.request.encode({ ...termed(world), jobs: attempts(n) }),
    (n) => jobRpc.begin.response.encode({ v: 1, granted: jobIds(n) }),
  ),
  'jobs/ended': ask(
    (n, world) =>
      jobRpc.ended.request.encode({ ...termed(world), reports: attempts(n).map(lostReport) }),
    (n) => jobRpc.ended.response.encode({ v: 1, settled: jobIds(n) }),
  ),
  'jobs/owner': ask(
    (n, world) =>
      jobRpc.owner.request.encode({ ...termed(world), ...job(n), owner: world.honest.peerId }),
    () => jobRpc.owner.response.encode({ v: 1, owned: true }),
  ),
  'jobs/assign': ask(
    (n, world) =>
      jobRpc.assign.request.encode({ ...termed(world), jobs: [{ ...job(n), attempt: 1 }] }),
    (n) => jobRpc.assign.response.encode({ v: 1, unfit: jobIds(n) }),
  ),
  'jobs/ask': ask(
    (n, world) => jobRpc.ask.request.encode({ ...termed(world), jobs: attempts(n) }),
    (n) =>
      jobRpc.ask.response.encode({
        v: 1,
        jobs: attempts(n).map((one) => ({ id: one.id, state: 'ended', report: lostReport(one) })),
      }),
  ),
  'jobs/state': ask(
    (n, world) => encode({ ...termed(world), n }),
    () => jobRpc.state.response.encode({ v: 1, manifest: random.bytes(100_000) }),
  ),
  'jobs/chunk': ask(
    (n, world) => jobRpc.chunk.request.encode({ ...termed(world), hashes: [hash(n)] }),
    () => jobRpc.chunk.response.encode({ v: 1, chunks: junk(16, 32_768) }),
  ),
  'jobs/store': ask(
    (n, world) => {
      const { signed, chunks } = signSnapshot(
        { version: n, jobs: new Map() },
        termOf(world),
        world.mallory.signer,
        clusterOf(world),
      );
      return jobRpc.store.request.encode({
        ...termed(world),
        manifest: signed.bytes,
        chunks: [...chunks.values(), ...junk(1, 32_768)],
      });
    },
    () => jobRpc.store.response.encode({ v: 1, missing: junk(4_096, 32) }),
  ),
  'records/store': ask(
    (n) => {
      const records = many(BATCH_RECORDS, (i) => {
        const value = hash(n * BATCH_RECORDS + i);
        // The first record is valid, and the others are not stored under their hash.
        const key = utf8Bytes(`/ucxl/m/${contentPin(i === 0 ? value : hash(n))}`);
        return { key, value, ageMs: 0 };
      });
      return storeRpc.request.encode({ v: 1, records });
    },
    () => storeRpc.response.encode({ v: 1, values: junk(BATCH_RECORDS, 4_096) }),
    { storedBytes: 1_024 },
  ),
  'records/digests': ask(
    (n) => digestsRpc.request.encode({ v: 1, root: hash(n) }),
    (n) =>
      digestsRpc.response.encode({
        v: 1,
        digests: many(256, (i) => [rangeName(i), { n: 2 ** 40, sum: hash(n + i) }]),
      }),
  ),
  'records/offer': ask(
    () => recordOfferRpc.request.encode({ v: 1, ids: random.bytes(OFFER_IDS * ID_BYTES) }),
    () => recordOfferRpc.response.encode({ v: 1, wanted: new Uint8Array(OFFER_IDS).fill(1) }),
  ),
  'records/push': ask(
    (n) => {
      const records = many(PUSH_RECORDS, (i) => {
        const value = hash(n * PUSH_RECORDS + i);
        // The first record is valid, and the others are not stored under their hash.
        const key = utf8Bytes(`/ucxl/m/${contentPin(i === 0 ? value : hash(n))}`);
        return { key, value, ageMs: 0 };
      });
      return pushRpc.request.encode({ v: 1, records });
    },
    () => pushRpc.response.encode({ v: 1, outcomes: junk(PUSH_RECORDS, 4_096) }),
    { storedBytes: 1_024 },
  ),
  'records/repair': ask(
    (n, { honest }) => encode({ v: 1, changed: [honest.peerId], n }),
    (n) => encode({ v: 1, checked: n, whole: 0 }),
  ),
  'storage/space': ask(
    (n) => encode({ isChanged: true, n }),
    (n) => {
      const room = { quota: n, capacity: 0 };
      const large = { quota: 0, share: 0, count: 0 };
      return encode({ records: room, small: room, large, isDiskFailing: true });
    },
  ),
  'storage/held': ask(
    (n) => encode({ roots: many(SURVEY_ROOTS, (i) => contentPin(hash(n + i))) }),
    (n) => encode({ held: many(SURVEY_ROOTS, () => n) }),
  ),
  'mpc/propose': ask(proposeFrame, (n) => mpc.proposeResponse(refusal(n)), {
    // The session history is bounded.
    storedBytes: 4_096,
  }),
  'storage/push': ask(
    (n, world) => {
      const bytes = Buffer.alloc(40_000, hash(n));
      const list = encodeBlockList({ size: bytes.length, chunks: [contentPin(bytes)] });
      const fields = { root: contentPin(list), keep: true, at: 1 };
      const words = [signStatement(clusterOf(world), world.mallory.signer, fields).bytes];
      return contentPushRpc.request.encode({ list, words, nonce: id16(n), bytes });
    },
    () => contentPushRpc.response.encode({ t: 'gone', words: junk(64, 256) }),
    { storedBytes: 41_000 },
  ),
  'mpc/pieces': ask(
    (n, world) => {
      const chunks = many(8, (i) => contentPin(hash(n * 8 + i)));
      return mpc.blocksRequest(keyOf(world).keyId, encodeBlockList({ size: 8 * 262_144, chunks }));
    },
    (have) => mpc.progress({ have, isHere: true }),
    { heapBytes: LIMITS.spoolFetchesPerMember * LIMITS.blockWants * LIMITS.chunkBytes },
  ),
  'mpc/fetch': ask((n) => mpc.fetch(hex<SessionId>(n)), proposeFrame),
  'mpc/msg': {
    via: 'send',
    request: (n) => mpc.message(hex<SessionId>(n), random.bytes(32_768)),
  },
  'mpc/cancel': { via: 'send', request: (n) => mpc.cancel(hex<SessionId>(n), 'x'.repeat(256)) },
  'mpc/decision': {
    via: 'send',
    request: (n) =>
      decisionMessage.encode({
        v: 1,
        id: hex(n),
        state: 'denied',
        by: 'owner',
        reason: 'x'.repeat(200),
      }),
  },
  'mpc/replace': {
    via: 'send',
    request: (n, { honest, mallory }) =>
      replacementMessage.encode({
        v: 1,
        hosts: [{ old: honest.peerId, new: mallory.peerId }],
        state: 'approved',
        by: 'owner',
        reason: '',
        untilMs: Number.MAX_SAFE_INTEGER,
        changes: Array.from({ length: 200 }, (_, i) => hex<ChangeId>(n + i)),
      }),
  },
  'mpc/protection': ask(
    () => protectionRpc.request.encode({}),
    () => protectionRpc.response.encode({ listed: [], isUnlocked: true }),
  ),
  'mpc/certs': ask(
    (n) =>
      mpc.certsRequest(
        [{ keyId: hex<KeyId>(n), epoch: n, retired: false, changes: 0, digest: '' }],
        { after: null, upTo: null },
      ),
    () => mpc.certsResponse({ certificates: junk(32, 8), retirements: junk(32, 8), more: false }),
  ),
  'mpc/key-state': ask(
    (n, world) =>
      keyStateWire.request({
        keyId: keyOf(world).keyId,
        state: { config: hex(n), link: hex<SessionId>(n) },
      }),
    (n) =>
      keyStateWire.response({
        state: { config: hex(n), link: hex<SessionId>(n) },
        consents: junk(16, 512),
      }),
  ),
  'mpc/receipts': ask(
    (n, world) =>
      receiptsRpc.request.encode({
        v: 1,
        nonce: hash(n),
        keyIds: [keyOf(world).keyId, ...many(63, (i) => hex<KeyId>(n + i))],
      }),
    (n, world) =>
      receiptsRpc.response.encode({
        v: 1,
        receipts: junk(64, 512).map((claim) => ({
          keyId: keyOf(world).keyId,
          claim,
          proof: hash(n),
        })),
      }),
  ),
  'mpc/host-seal': ask(hostReport, hostReport),
  'mpc/seal-sets': ask(
    (_n, world) => sealSetsRpc.request.encode({ v: 1, keyId: keyOf(world).keyId, host: null }),
    () => sealSetsRpc.response.encode({ v: 1, sets: [], hostSeal: null }),
  ),
  'mpc/ledger-read': ask(
    (n, world) =>
      readRpc.request.encode({
        keyId: keyOf(world).keyId,
        kind: 'totals',
        cursor: { log: '', position: n },
        lock: n % 2 === 0,
      }),
    (n) =>
      readRpc.response.encode({
        entries: ledgerEntries(n),
        cursor: { log: '', position: n },
        isEnd: false,
        token: null,
      }),
  ),
  'mpc/ledger-write': ask(
    (n, world) =>
      writeRpc.request.encode({
        keyId: keyOf(world).keyId,
        kind: 'totals',
        entries: ledgerEntries(n),
        token: null,
      }),
    () => writeRpc.response.encode({ wasLocked: false }),
  ),
  'mpc/recheck': {
    via: 'send',
    request: (n, world) =>
      recheckMessage.encode({ v: 1, keyIds: n % 2 ? null : [keyOf(world).keyId, hex<KeyId>(n)] }),
  },
  'mpc/inventory': ask(
    (n, world) =>
      inventoryRpc.request.encode({ keyId: keyOf(world).keyId, link: hex<SessionId>(n) }),
    (n) =>
      inventoryRpc.response.encode({
        current: { certificate: new Uint8Array(512), configHash: hex(n) },
        source: null,
        shares: [{ sid: hex<SessionId>(n), epoch: n, threshold: 2 }],
        highestEpoch: n,
        isRetired: false,
        isUsable: true,
        consented: hex(n),
      }),
  ),
  'mpc/recover': ask(
    (n, world) =>
      keyRecoveryRpc.request.encode({
        type: 'start',
        keyId: keyOf(world).keyId,
        planHash: hex(n),
        ttlMs: 1_000,
      }),
    () => keyRecoveryRpc.response.encode({ consent: new Uint8Array(512) }),
  ),
  'mpc/nonces': ask(
    (n, world) =>
      encodeNonceRequest({ keyId: keyOf(world).keyId, epoch: 0, driverBoot: n, count: 4 }),
    (n, world) => {
      const pairs = many(16, (i) => ({ hiding: hash(n + i), binding: hash(-n - i) }));
      const { keyId } = keyOf(world);
      const batch = {
        keyId,
        epoch: 0,
        driver: world.target.peerId,
        holderBoot: n,
        first: 1,
        pairs,
      };
      return signBatch(batch, clusterOf(world), world.mallory.signer);
    },
  ),
  'mpc/decrypt': ask(
    (n, { target }) => {
      const { keyId, sessionId } = target.node.party.key('secrets');
      const point = EDWARDS.multiplyBase(hashToScalar(hash(n)));
      return decryptRpc.request.encode({
        type: 'decrypt',
        keyId: keyId as KeyId,
        epoch: 0,
        link: sessionId as SessionId,
        input: { points: many(LIMITS.decryptPoints, () => point) },
        origin: { by: 'owner', remainingMs: n },
      });
    },
    (n) =>
      decryptRpc.response.encode({
        type: 'partials',
        partials: junk(LIMITS.decryptPoints, 64).map((proof) => ({ value: hash(n), proof })),
      }),
  ),
  'mpc/ot-setup': ask(
    () => offerRpc.request.encode({ v: 1, offer: random.bytes(OFFER_BYTES) }),
    () => offerRpc.response.encode({ v: 1, offer: random.bytes(OFFER_BYTES) }),
  ),
  'mpc/import': ask(
    (n) => mpc.importRequest(hash(n)),
    () => mpc.importResponse(true),
  ),
  'mpc/join': ask(
    (n) => mpc.join(id16(n)),
    (n) => mpc.joinResponse({ need: n, have: 0 }),
  ),
  'mpc/change': ask(unknownChange, unknownChange),
  'mpc/session': {
    via: 'gossip',
    request(n, world) {
      const { sid, envelope } = proposal(n, world, '');
      const data = { ...refusal(n), message: 'x'.repeat(500), culprits: [world.honest.peerId] };
      const content = { kind: 'failed', timeMs: n, data } as const;
      const event = signEvent(clusterOf(world), world.mallory.signer, sid, undefined, content);
      return mpc.gossip({ proposals: [envelope], events: [event.envelope] });
    },
    storedBytes: 4_096,
  },
  'versions/new': ask(
    fork,
    () =>
      versions.encodePushResponse({
        taken: many(1_024, () => 'early'),
        status: { epoch: 0, members: 0, voters: 0 },
      }),
    {
      storedBytes: 4_096,
    },
  ),
  'versions/follow': ask(
    (n) => versions.encodeFeedRequest({ life: null, from: n, hash: hash(n) }),
    (n) =>
      versions.encodeFeedPage({
        life: hex(n).slice(0, 32),
        from: 0,
        end: 64,
        hash: hash(n),
        ids: versionIds(n),
      }),
  ),
  'versions/ids': ask(
    (n) => versions.encodeListRequest({ bytes: [hex(n).slice(0, 2)], after: hash(n) }),
    (n) =>
      versions.encodeListResponse({
        sums: new Map(),
        ids: versionIds(n),
        status: { epoch: 0, members: 0, voters: 0 },
      }),
  ),
  'versions/get': ask(
    (n) =>
      versions.encodeGetRequest({ ids: versionIds(n).slice(0, 8), pins: [contentPin(hash(n))] }),
    () => versions.encodeGetResponse({ done: 1, versions: junk(1, 4_000), contents: [] }),
  ),
  'versions/erased': ask(
    (n) => encode({ marker: hex(n), pins: many(1_024, (i) => contentPin(hash(n + i))) }),
    () => encode({ isErased: true }),
  ),
  'versions/claim': ask(
    (n) =>
      versions.encodeReserveRequest({
        at: page(n),
        seq: 1,
        id: hex(n),
        old: null,
        voters: hex(n),
        ends: false,
      }),
    (_, { honest }) =>
      versions.encodeReserveResponse({
        answer: 'claimed',
        by: honest.peerId,
        versions: junk(16, 4_000),
        status: { epoch: 0, members: 0, voters: 0 },
      }),
  ),
  'versions/accept': ask(
    (n, ...rest) =>
      versions.encodeAcceptRequest({
        voters: hex(n),
        round: 1 + n,
        proposal: { version: versions.decodePush(fork(n, ...rest)).versions[0]! },
      }),
    () => versions.encodeAcceptResponse('no'),
  ),
  'versions/transfer': ask(
    () => versions.transferRpc.request.encode({ after: '' }),
    () =>
      versions.transferRpc.response.encode({
        status: { epoch: 1_000, members: 1_000, voters: 1_000 },
        bytes: 2 ** 40,
        open: 256,
        page: { ballots: many(256, () => ({ at: 'ucxl://shared:a@b:c/d', seq: 9, promised: 9 })) },
      }),
  ),
};

function ledgerEntries(n: number): [string, string, string, number][] {
  return many(64, (i) => ['account', hex(n + i), '1', 60_000]);
}

function hostReport(n: number): Uint8Array {
  const snapshot = { createdAtMs: n, coverage: new Uint8Array(65_536) };
  return hostSealRpc.request.encode({ v: 1, hostSeal: null, snapshot });
}
