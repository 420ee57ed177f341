/** Samples of the threshold protocols: key generation, signing, repair and changes of keys. */

import { ed25519 } from '@noble/curves/ed25519.js';
import type { ChangeId, RequestId } from '../../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { openEnvelope } from '../../../src/base/envelope.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { openConfirmations, signConfirmation } from '../../../src/mpc/certificate/confirmation.ts';
import {
  createChange,
  decodeChange,
  openConsent,
  openDenial,
  signConsent,
  signDenial,
} from '../../../src/mpc/certificate/consents.ts';
import { encodeCertificate, keyIdOf } from '../../../src/mpc/certificate/link.ts';
import { proofsCodec } from '../../../src/mpc/certificate/state-proof.ts';
import { keyStateWire } from '../../../src/mpc/changes/key-state-wire.ts';
import { decodeChanges, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { openJoinToken, signJoinToken } from '../../../src/mpc/join-token.ts';
import { openRetirement } from '../../../src/mpc/legacy/retirement.ts';
import { openProposal, signProposal, withFlag } from '../../../src/mpc/proposal.ts';
import { decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import {
  openEnrollmentToken,
  signEnrollmentToken,
} from '../../../src/mpc/protocols/dkg/enrollment-token.ts';
import * as keygen from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { inventoryRpc, keyRecoveryRpc } from '../../../src/mpc/protocols/dkg/recovery-wire.ts';
import * as repair from '../../../src/mpc/protocols/repair/machine/messages.ts';
import { receiveItems, writeItems } from '../../../src/mpc/protocols/sign/details.ts';
import * as signing from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { openResult, signResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import {
  decodeNonceRequest,
  encodeNonceRequest,
  openBatch,
  signBatch,
} from '../../../src/mpc/protocols/sign/nonces/batch.ts';
import { offerRpc } from '../../../src/mpc/protocols/sign/ot-setups.ts';
import {
  type Claim,
  claimCodec,
  receiptsRpc,
  recheckMessage,
} from '../../../src/mpc/redundancy/receipt.ts';
import { hostSealRpc, sealSetsRpc } from '../../../src/mpc/redundancy/seal-wire.ts';
import {
  protectionRpc,
  type ReplacementMessage,
  replacementMessage,
} from '../../../src/mpc/replacement/wire.ts';
import { type RequestParts, requestIdOf } from '../../../src/mpc/request-id.ts';
import { decodeFrame, encodeFrame } from '../../../src/mpc/runtime/channel-wire.ts';
import { decisionMessage } from '../../../src/mpc/runtime/decisions.ts';
import { wire } from '../../../src/mpc/runtime/wire.ts';
import { openEvent, signEvent } from '../../../src/mpc/sessions/events.ts';
import { openMeta, signMeta } from '../../../src/mpc/sessions/meta.ts';
import { openOrigin, signOrigin } from '../../../src/mpc/sessions/origin.ts';
import { readRpc, writeRpc } from '../../../src/mpc/spending/wire.ts';
import type {
  DkgProposal,
  KeyConfig,
  KeygenProposal,
  RepairProposal,
  ReshareProposal,
  SignProposal,
} from '../../../src/mpc/types.ts';
import { contentsOf, signPack } from '../../../src/node/records/pack-format.ts';
import { OFFER, OFFER_BYTES } from '../../../src/threshold/dkls/base-ot.ts';
import type { Layout } from '../../../src/threshold/dkls/bytes.ts';
import { FRAGMENT, ROUND_1, ROUND_2 } from '../../../src/threshold/dkls/signer.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { signRetirement } from '../../mpc/retirement-statement.ts';
import { ada, ben } from '../../roster/support.ts';
import { amendCertificate, extendCertificate } from '../../support/certificates.ts';
import { quietLogger } from '../../support/world.ts';
import {
  bytes,
  clusterId,
  coded,
  epoch,
  keyId,
  peer,
  type Samples,
  sample,
  self,
  sid,
  timeMs,
  variants,
} from './sample.ts';

const sealing = { clusterId, signer: ada };
const opening = { clusterId, open: openEnvelope };

// A 2-of-2 key with real points and signatures, so that its certificates verify.
const holders = [ada, ben].sort((x, y) => (x.peerId < y.peerId ? -1 : 1));
const requesters = holders.map(({ peerId }) => peerId);
const parties = requesters.map((peerId, i) => ({
  peerId,
  index: i + 1,
  role: 'persistent' as const,
}));
const holding = { threshold: 2, parties, requesters };
const point = (scalar: bigint) => ed25519.Point.BASE.multiply(scalar).toBytes();
const SECRET = 11n;
const groupKey = point(SECRET);

/** The public values of the polynomial `SECRET + slope * x`. */
const dealing = (slope: bigint) => ({
  groupKey,
  commitments: [groupKey, point(slope)],
  verifyingShares: [point(SECRET + slope), point(SECRET + 2n * slope)],
});

const request = {
  v: 1,
  clusterId,
  proposer: self,
  rosterEpoch: epoch,
  ttlMs: 60_000,
  nonce: bytes(16),
  suite: 'ed25519',
} as const;
const creation: KeygenProposal = {
  ...request,
  ...holding,
  kind: 'keygen',
  name: 'release',
  purpose: 'tags',
  policy: 'auto',
};
const created = signProposal(creation, ada);
const createdId = keyIdOf(created.sid, groupKey);

function linkOf(proposal: KeygenProposal | ReshareProposal, slope: bigint): Uint8Array {
  const { sid, envelope } = signProposal(proposal, ada);
  const statement = {
    v: 1,
    sid,
    keyId: createdId,
    transcript: bytes(32),
    ...dealing(slope),
  } as const;
  const statements = holders.map((holder) =>
    keygen.signMessage(clusterId, holder, 'statement', statement),
  );
  return encodeCertificate(envelope, statements);
}

const firstLink = linkOf(creation, 2n);
const { keyInfo: key, hash: previous } = verifyCertificate(firstLink, clusterId);
const refresh: ReshareProposal = {
  ...request,
  ...holding,
  kind: 'reshare',
  keyId: createdId,
  keyEpoch: 0,
  previous,
  dealers: requesters,
  witnesses: [],
  removed: [],
};
const refreshed = () => extendCertificate(firstLink, linkOf(refresh, 3n), clusterId);

const rules = {
  limits: { messageBytes: 4_096, perMinute: 50 },
  allow: [{ form: 'ssh-cert', limits: [['principal', 'deploy']] }],
} as const;
const terms: KeyConfig = { ...holding, ...rules, policy: 'approve' };
const change = createChange(key, 0, terms);
const changeId = change.id;

function amended(): Uint8Array {
  const consents = holders.map(
    (holder) => signConsent(changeId, timeMs, clusterId, holder).envelope,
  );
  return amendCertificate(refreshed(), { body: change.body, consents }, clusterId);
}

const retirable = { key, linkHash: previous, earlierEpochs: [], creator: self };
const refusal = { code: 'REFUSED_BY_POLICY', message: 'no', details: { rule: 'rate' } } as const;
const evidence = { request: bytes(5), approvals: [bytes(6), bytes(7)] };
const proposeBody = {
  proposal: bytes(9),
  token: bytes(8),
  message: bytes(7),
  shown: bytes(6),
  pieces: { list: bytes(5), at: [peer] },
};

/** Returns what `read` throws. */
function thrownBy(read: () => unknown): unknown {
  try {
    read();
  } catch (thrown) {
    return thrown;
  }
  throw new Error('nothing was thrown');
}

export const topics: Record<string, Samples> = {
  'mpc/propose': {
    request: sample(
      { ...proposeBody, first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with a list': sample(
      {
        ...proposeBody,
        messages: [bytes(1), bytes(2)],
        preimages: [null, bytes(3)],
        details: bytes(5),
        first: null,
      },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with meta': sample(
      { ...proposeBody, meta: bytes(3), first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with a link and no token': sample(
      { ...proposeBody, token: null, link: sid, first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with origin': sample(
      { ...proposeBody, origin: bytes(3), first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with operation ID': sample(
      { ...proposeBody, operationId: 'ab'.repeat(16), first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with client': sample(
      { ...proposeBody, client: 'token ci', first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with claim': sample(
      { ...proposeBody, claim: bytes(5), first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    'request with evidence': sample(
      { ...proposeBody, evidence, first: bytes(4) },
      ({ first, ...body }) => wire.propose(body, first),
      wire.readPropose,
    ),
    response: sample(undefined, wire.proposeResponse, wire.readProposeResponse),
    'response, refused': sample(refusal, wire.proposeResponse, (response) =>
      wire.readProposeResponse(response)?.toShape(),
    ),
  },
  'mpc/pieces': {
    'request with evidence': sample(
      { keyId, list: bytes(9), isOver: false, by: 'login ada', evidence },
      ({ list, isOver, by }) => wire.blocksRequest(keyId, list, isOver, { by, evidence }),
      wire.readBlocksRequest,
    ),
    request: sample(
      { keyId, list: bytes(9), isOver: true },
      ({ list, isOver }) => wire.blocksRequest(keyId, list, isOver),
      wire.readBlocksRequest,
    ),
    response: sample({ have: 3, isHere: false }, wire.progress, wire.readProgress),
    'response, refused': sample(
      refusal,
      (error) => wire.progress({ have: 0, isHere: false }, error),
      (response) => toBzzzError(thrownBy(() => wire.readProgress(response))).toShape(),
    ),
  },
  'mpc/fetch': {
    request: sample({ sid }, () => wire.fetch(sid), wire.readFetch),
    response: sample(
      { proposal: bytes(9), token: bytes(8), message: null },
      wire.propose,
      wire.readPropose,
    ),
  },
  'mpc/msg': {
    message: sample(
      { sid, envelope: bytes(9) },
      ({ envelope }) => wire.message(sid, envelope),
      wire.readMessage,
    ),
    ...variants('type', encodeFrame, decodeFrame, [
      { type: 'hello', key: bytes(32), credential: 'share', proof: bytes(64, 8) },
      { type: 'data', ciphertext: bytes(40) },
      { type: 'reject', host: peer, by: ada.peerId, problem: 'the pass is malformed' },
    ]),
  },
  'mpc/cancel': {
    message: sample(
      { sid, reason: 'timeout' },
      ({ reason }) => wire.cancel(sid, reason),
      wire.readCancel,
    ),
  },
  'mpc/decision': {
    message: sample(
      { v: 1, id: sid, state: 'approved', by: 'token alice', reason: 'reviewed' } as const,
      decisionMessage.encode,
      decisionMessage.decode,
    ),
  },
  'mpc/receipts': {
    request: sample(
      { v: 1 as const, nonce: bytes(32), keyIds: [keyId] },
      receiptsRpc.request.encode,
      receiptsRpc.request.decode,
    ),
    response: sample(
      { v: 1 as const, receipts: [{ keyId, claim: bytes(9), proof: bytes(64) }] },
      receiptsRpc.response.encode,
      receiptsRpc.response.decode,
    ),
    claim: sample<Claim>(
      {
        state: { link: sid, config: 'ab'.repeat(32) },
        share: 'verified',
        isStopped: false,
        sealed: { recipient: 'age1a', seal: bytes(9), needsRefresh: false, hostSeals: [sid] },
        links: [{ sid, epoch: 3, threshold: 2 }],
      },
      claimCodec.encode,
      claimCodec.decode,
    ),
  },
  'mpc/host-seal': {
    // The request has the same format.
    response: sample(
      {
        v: 1 as const,
        hostSeal: { host: peer, recipient: 'age1a', seal: bytes(9) },
        snapshot: { createdAtMs: 1_000, coverage: bytes(16) },
      },
      hostSealRpc.request.encode,
      hostSealRpc.request.decode,
    ),
  },
  'mpc/seal-sets': {
    request: sample(
      { v: 1 as const, keyId, host: null },
      sealSetsRpc.request.encode,
      sealSetsRpc.request.decode,
    ),
    response: sample(
      { v: 1 as const, sets: [], hostSeal: null },
      sealSetsRpc.response.encode,
      sealSetsRpc.response.decode,
    ),
  },
  'mpc/ledger-read': {
    request: sample(
      { keyId, kind: 'totals' as const, cursor: { log: 'ab', position: 1 }, lock: true },
      readRpc.request.encode,
      readRpc.request.decode,
    ),
    response: sample(
      {
        entries: [['ab', 'cd', '5000', 60_000]],
        cursor: { log: 'ab', position: 2 },
        isEnd: true,
        token: 'ef',
      },
      readRpc.response.encode,
      readRpc.response.decode,
    ),
  },
  'mpc/ledger-write': {
    request: sample(
      { keyId, kind: 'rate' as const, entries: [['requests', 'cd', '1', 100]], token: null },
      writeRpc.request.encode,
      writeRpc.request.decode,
    ),
    response: sample({ wasLocked: true }, writeRpc.response.encode, writeRpc.response.decode),
  },
  'mpc/recheck': {
    message: sample(
      { v: 1 as const, keyIds: [keyId] },
      recheckMessage.encode,
      recheckMessage.decode,
    ),
  },
  'mpc/replace': {
    message: sample<ReplacementMessage>(
      {
        v: 1,
        hosts: [{ old: peer, new: ada.peerId }],
        state: 'approved',
        by: 'token alice',
        reason: 'reviewed',
        untilMs: 86_400_000,
        changes: ['ab'.repeat(32) as ChangeId],
      },
      replacementMessage.encode,
      replacementMessage.decode,
    ),
  },
  'mpc/certs': {
    response: sample(
      { certificates: [bytes(9)], retirements: [bytes(8)], more: true },
      wire.certsResponse,
      wire.readCertsResponse,
    ),
    'request for a range': sample(
      { after: keyId, upTo: null },
      (range) =>
        wire.certsRequest(
          [{ keyId, epoch: 1, retired: false, changes: 2, digest: 'ab'.repeat(16) }],
          range,
        ),
      (encoded) => wire.readCertsRequest(encoded).range,
    ),
    'response with a cursor': sample(
      { certificates: [], retirements: [], more: true, next: keyId },
      wire.certsResponse,
      wire.readCertsResponse,
    ),
    'response with state proofs': sample(
      { certificates: [bytes(9)], proofs: [bytes(8)], retirements: [], more: false },
      wire.certsResponse,
      wire.readCertsResponse,
    ),
    'response with confirmations': sample(
      { certificates: [bytes(9)], confirmations: [[bytes(8)]], retirements: [], more: false },
      wire.certsResponse,
      wire.readCertsResponse,
    ),
  },
  'mpc/key-state': {
    'state proofs': sample(
      [{ link: bytes(32), index: 1, config: 'ab'.repeat(32), untilMs: null, proof: bytes(64) }],
      proofsCodec.encode,
      proofsCodec.decode,
    ),
    'request with state proofs': sample(
      { keyId, state: { config: 'ab'.repeat(32), link: sid }, proofs: bytes(8) },
      keyStateWire.request,
      keyStateWire.readRequest,
    ),
    'response with state proofs': sample(
      { state: { config: 'ab'.repeat(32), link: sid }, proofs: bytes(8) },
      keyStateWire.response,
      keyStateWire.readResponse,
    ),
    'request with confirmations': sample(
      { keyId, state: { config: 'ab'.repeat(32), link: sid }, confirmations: [bytes(8)] },
      keyStateWire.request,
      keyStateWire.readRequest,
    ),
    'response with confirmations': sample(
      { state: { config: 'ab'.repeat(32), link: sid }, confirmations: [bytes(8)] },
      keyStateWire.response,
      keyStateWire.readResponse,
    ),
    request: sample(
      {
        keyId,
        state: { config: 'ab'.repeat(32), link: sid },
        certificate: bytes(9),
        wantsConsents: true as const,
      },
      keyStateWire.request,
      keyStateWire.readRequest,
    ),
    response: sample(
      {
        state: { config: 'ab'.repeat(32), link: sid },
        certificate: bytes(9),
        consents: [bytes(8)],
      },
      keyStateWire.response,
      keyStateWire.readResponse,
    ),
  },
  'mpc/inventory': {
    request: sample(
      { keyId, link: sid, nonce: bytes(32) },
      inventoryRpc.request.encode,
      inventoryRpc.request.decode,
    ),
    response: sample(
      {
        current: { certificate: bytes(9), configHash: 'ab'.repeat(32) },
        source: { certificate: bytes(8), configHash: 'cd'.repeat(32) },
        proof: bytes(64),
        shares: [{ sid, epoch: 1, threshold: 2 }],
        highestEpoch: 1_800_000_000,
        isRetired: false,
        isUsable: true,
        consented: 'ef'.repeat(32),
      },
      inventoryRpc.response.encode,
      inventoryRpc.response.decode,
    ),
  },
  'mpc/recover': {
    'start request': sample(
      { type: 'start' as const, keyId, planHash: 'ef'.repeat(32), ttlMs: 60_000 },
      keyRecoveryRpc.request.encode,
      keyRecoveryRpc.request.decode,
    ),
    'consent request': sample(
      { type: 'consent' as const, sid },
      keyRecoveryRpc.request.encode,
      keyRecoveryRpc.request.decode,
    ),
    response: sample(
      { consent: bytes(8) },
      keyRecoveryRpc.response.encode,
      keyRecoveryRpc.response.decode,
    ),
  },
  'mpc/protection': {
    request: sample({}, protectionRpc.request.encode, protectionRpc.request.decode),
    response: sample(
      { listed: [], isUnlocked: true },
      protectionRpc.response.encode,
      protectionRpc.response.decode,
    ),
  },
  'mpc/ot-setup': {
    request: sample(
      { v: 1 as const, offer: bytes(OFFER_BYTES, 1) },
      offerRpc.request.encode,
      offerRpc.request.decode,
    ),
    response: sample(
      { v: 1 as const, offer: bytes(OFFER_BYTES, 2) },
      offerRpc.response.encode,
      offerRpc.response.decode,
    ),
  },
  'mpc/nonces': {
    request: sample(
      { keyId, epoch: 1, driverBoot: 3, count: 4 },
      encodeNonceRequest,
      decodeNonceRequest,
    ),
    response: sample(
      {
        keyId,
        epoch: 1,
        driver: peer,
        holderBoot: 3,
        first: 5,
        pairs: [{ hiding: bytes(32, 1), binding: bytes(32, 2) }],
      },
      (batch) => signBatch(batch, clusterId, ada),
      (envelope) => openBatch(envelope, { clusterId, holder: self, coordinator: peer }),
    ),
  },
  'mpc/decrypt': {
    'points with operation ID': coded(decryptRpc.request, {
      type: 'decrypt',
      origin: { by: 'token vault', remainingMs: 60_000 },
      keyId,
      epoch: 3,
      link: sid,
      input: { points: [bytes(32, 1)] },
      operationId: 'ab'.repeat(16),
    }),
    'points with evidence': coded(decryptRpc.request, {
      type: 'decrypt',
      origin: { by: 'login ada', remainingMs: 60_000 },
      keyId,
      epoch: 3,
      link: sid,
      input: { points: [bytes(32, 1)] },
      evidence,
    }),
    points: coded(decryptRpc.request, {
      type: 'decrypt',
      origin: { by: 'token vault', remainingMs: 60_000 },
      keyId,
      epoch: 3,
      link: sid,
      input: { points: [bytes(32, 1), bytes(32, 2)] },
    }),
    header: coded(decryptRpc.request, {
      type: 'decrypt',
      origin: { by: 'token vault', remainingMs: 60_000 },
      keyId,
      epoch: 3,
      link: sid,
      input: {
        header: {
          label: 'prod/db',
          U: bytes(32, 1),
          V: bytes(32, 2),
          proof: bytes(64, 3),
          bodyHash: bytes(64, 4),
        },
      },
    }),
    finished: coded(decryptRpc.request, {
      type: 'finished',
      requestId: 'ef'.repeat(32) as RequestId,
    }),
    response: coded(decryptRpc.response, {
      type: 'partials',
      partials: [{ value: bytes(32, 1), proof: bytes(64, 2) }],
    }),
    waiting: coded(decryptRpc.response, { type: 'waiting' }),
    noted: coded(decryptRpc.response, { type: 'noted' }),
  },
  'mpc/import': {
    request: sample(bytes(32), wire.importRequest, wire.readImportRequest),
    response: sample(true, wire.importResponse, wire.readImportResponse),
  },
  'mpc/join': {
    request: sample(bytes(16), wire.join, wire.readJoin),
    response: sample({ need: 3, have: 2 }, wire.joinResponse, wire.readJoinResponse),
  },
  'mpc/session': {
    message: sample({ proposals: [bytes(9)], events: [bytes(8)] }, wire.gossip, wire.readGossip),
  },
  'mpc/change': {
    'request with state proofs': sample(
      [{ body: bytes(9), consents: [bytes(8)], denials: [], proofs: bytes(7) }],
      encodeChanges,
      decodeChanges,
    ),
    request: sample(
      [{ body: bytes(9), consents: [bytes(8)], denials: [] }],
      encodeChanges,
      decodeChanges,
    ),
    response: sample(
      [{ body: bytes(9), consents: [bytes(8)], denials: [bytes(7)] }],
      encodeChanges,
      decodeChanges,
    ),
  },
};

const proposal = (value: DkgProposal | SignProposal | RepairProposal) =>
  sample(
    value,
    () => signProposal(value, ada).envelope,
    (envelope) => openProposal(envelope, clusterId).proposal,
  );

const keygenMessage = <K extends keygen.SignedKind>(kind: K, payload: keygen.Payloads[K]) =>
  sample(
    { kind, payload },
    () => keygen.pack(kind, keygen.signMessage(clusterId, ada, kind, payload)),
    (packet) => {
      const unpacked = keygen.unpack(packet);
      return { ...unpacked, ...keygen.openMessage(clusterId, openEnvelope, kind, unpacked.body) };
    },
  );

const repairMessage = <K extends repair.RepairKind>(kind: K, payload: repair.Payloads[K]) =>
  sample(
    { kind, payload },
    () => repair.signRepair(sealing, kind, payload),
    (packet) => {
      const unpacked = repair.unpackRepair(packet);
      return { ...unpacked, ...repair.openRepair(opening, sid, kind, unpacked.body) };
    },
  );

const signSigningMessage = (message: signing.MessageBody) =>
  signing.signMessage(sid, message, sealing);
const openSigning = (envelope: Uint8Array) => signing.openMessage(sid, envelope, opening).message;
const blame = (evidence: signing.MessageOf<'blame'>['evidence']) =>
  signSigningMessage({ kind: 'blame', evidence });
const evidenceIn = (envelope: Uint8Array) =>
  signing.openKind(['blame'], sid, envelope, opening).message.evidence;

/** Pins the order and the lengths of a message's fixed-length fields. */
const layout = (fields: Layout) =>
  sample(
    Object.entries(fields),
    (entries) => utf8Bytes(JSON.stringify(entries)),
    (text) => JSON.parse(new TextDecoder().decode(text)),
  );

const keyIn = (certificate: Uint8Array) => verifyCertificate(certificate, clusterId).keyInfo;

const head = { v: 1, sid } as const;
const attempt = { boot: 3, counter: 4 };
const nonces = { hiding: bytes(32, 1), binding: bytes(32, 2) };
const signed = { clusterId, keyId, purpose: 'tags', messageHash: bytes(32) };
const requestId = requestIdOf(signed);
const ecdsaRequest = { ...signed, ecdsa: { hash: 'keccak256', path: [0, 7] } } as const;
const signedWithEcdsa = {
  ...ecdsaRequest,
  suite: 'ecdsa-secp256k1',
  requestId: requestIdOf(ecdsaRequest),
} as const;
const pathRequest = { ...signed, frost: { path: [0, 7] } } as const;
const signedWithPath = {
  ...pathRequest,
  suite: 'ed25519',
  requestId: requestIdOf(pathRequest),
} as const;
const signingFields = {
  ...request,
  kind: 'sign',
  keyId,
  keyEpoch: 1,
  threshold: 2,
  purpose: signed.purpose,
  fresh: false,
} as const;

/** A signing proposal of version 1, which is read as a list of one. */
function singleItem(
  item: RequestParts & Partial<Pick<SignProposal, 'suite'>>,
  flag?: 'user' | 'noToken',
) {
  const { messageHash, ecdsa, frost } = item;
  const plain = {
    ...signingFields,
    ...item,
    requestId: requestIdOf(item),
  } as unknown as SignProposal;
  const flat = flag ? withFlag(plain, flag) : plain;
  const items = [{ messageHash, ...(ecdsa && { ecdsa }), ...(frost && { frost }) }];
  return sample(
    { ...signingFields, suite: flat.suite, nonce: flat.nonce, items },
    () => signProposal(flat, ada).envelope,
    (envelope) => openProposal(envelope, clusterId).proposal,
  );
}

const sentItems = [
  { origin: { by: 'token ci', remainingMs: 30_000 }, message: bytes(3), meta: 'ticket 7' },
  {
    origin: { by: 'login alice', remainingMs: 29_000 },
    message: bytes(4),
    shown: bytes(5),
    evidence: { request: bytes(6), approvals: [bytes(7)] },
    claim: bytes(8),
  },
];
const detailsSample = sample(
  sentItems,
  (items) => writeItems(items.map((item) => ({ ...item, operationId: 'ab'.repeat(16) }))).details,
  (details) => {
    const items = sentItems.map(({ message }) => ({ messageHash: sha256(message) }));
    const list = { ...signingFields, v: 2, items, detailsHash: sha256(details) } as const;
    const body = { v: 1 as const, ...proposeBody, ...writeItems(sentItems), details };
    return receiveItems(self, signProposal(list, ada), body, quietLogger);
  },
);
const firstEvent = signEvent(clusterId, ada, sid, undefined, { kind: 'joined', timeMs, data: {} });

export const payloads: Record<string, Samples> = {
  // Responses of `mpc/certs` carry this statement. It was recorded under a topic of its own.
  'topic mpc/retire': {
    message: sample(
      { by: self, timeMs },
      () => signRetirement(retirable, timeMs, clusterId, ada),
      (envelope) => openRetirement(envelope, retirable, clusterId),
    ),
  },
  proposal: {
    keygen: proposal({ ...creation, limits: rules.limits, ephemeral: true }),
    'keygen, version 2': proposal({ ...creation, ...rules, v: 2, meta: 'team=web' }),
    'keygen, SSH CA': proposal({ ...creation, v: 2, ca: { kind: 'ssh' } }),
    'keygen, X.509 CA': proposal({
      ...creation,
      v: 2,
      ca: {
        kind: 'x509',
        subject: bytes(9),
        url: 'https://ca.lab',
        root: bytes(32),
        keyIdentifier: bytes(20),
      },
    }),
    'keygen, name constraints': proposal({
      ...creation,
      v: 2,
      ca: { kind: 'x509', subject: bytes(9), nameConstraints: ['10.0.0.5', 'lab'] },
    }),
    'keygen, guarded': proposal({ ...creation, v: 2, guard: { approvals: 2 } }),
    'keygen, owned': proposal({
      ...creation,
      v: 2,
      guard: { approvals: 0 },
      owner: { prefix: creation.name, user: 'shop', request: 'ab'.repeat(32) },
    }),
    'keygen, named tokens': proposal({ ...creation, limits: { namedTokens: true } }),
    'keygen, commitment round': proposal(withFlag({ ...creation, suite: 'tdh2' }, 'commit')),
    'import of a private key': proposal(withFlag(creation, 'dealt')),
    import: proposal({
      ...creation,
      imported: { groupKey, verifyingShares: dealing(2n).verifyingShares },
    }),
    sign: singleItem(signed),
    'sign, for a user': singleItem(signed, 'user'),
    'sign, without a token': singleItem(signed, 'noToken'),
    'sign, ECDSA': singleItem({ ...ecdsaRequest, suite: 'ecdsa-secp256k1' }),
    'sign, FROST with a path': singleItem(pathRequest),
    'sign, with a list': proposal({
      ...signingFields,
      v: 2,
      items: [{ messageHash: bytes(32, 1) }, { messageHash: bytes(32, 2), frost: { path: [7] } }],
      detailsHash: bytes(32, 3),
    }),
    'sign, Taproot with Merkle roots': proposal({
      ...signingFields,
      suite: 'secp256k1-tr',
      v: 2,
      items: [
        { messageHash: bytes(32, 1), taproot: { path: [], merkleRoot: bytes(0) } },
        { messageHash: bytes(32, 2), taproot: { path: [7], merkleRoot: bytes(32, 4) } },
      ],
      detailsHash: bytes(32, 3),
    }),
    reshare: proposal(refresh),
    repair: proposal({
      ...request,
      kind: 'repair',
      keyId,
      keyEpoch: 1,
      threshold: 2,
      lost: 3,
      helpers: [1, 2],
    }),
  },
  session: {
    details: detailsSample,
    results: sample(
      [bytes(3), bytes(4)],
      (records) => signing.packResults(records)[0]!,
      signing.unpackResults,
    ),
    meta: sample(
      'ticket 7',
      (meta) => signMeta(meta, created, ada),
      (envelope) => openMeta(envelope, created, quietLogger),
    ),
    origin: sample(
      { by: 'token ci', remainingMs: 3_600_000 },
      (origin) => signOrigin(origin, created, ada),
      (envelope) => openOrigin(envelope, created, quietLogger),
    ),
    'origin with claim': sample(
      { by: 'ca', remainingMs: 30_000, claimHash: bytes(32) },
      (origin) => signOrigin(origin, created, ada),
      (envelope) => openOrigin(envelope, created, quietLogger),
    ),
    'origin with users': sample(
      { by: 'mcp', remainingMs: 3_600_000 },
      // The previous release sends this field, and the reader ignores it.
      (origin) => signOrigin({ ...origin, ...{ users: ['alice', 'bzzz'] } }, created, ada),
      (envelope) => openOrigin(envelope, created, quietLogger),
    ),
    'list of parties': sample(
      { sid, seats: [{ peerId: peer, index: 1 }], ttlMs: 60_000, jti: bytes(16) },
      ({ seats, ttlMs, jti }) =>
        signJoinToken(clusterId, sid, seats, ttlMs, { signer: ada, random: { bytes: () => jti } }),
      (envelope) =>
        openJoinToken(envelope, {
          clusterId,
          sid,
          proposer: self,
          party: { peerId: peer, index: 1 },
        }),
    ),
    'join token': sample(
      {
        jti: bytes(16),
        name: 'release',
        suite: 'ed25519',
        threshold: 2,
        parties: 3,
        ttlMs: 60_000,
        addresses: ['/ip4/192.0.2.1/tcp/4750'],
      },
      (token) => utf8Bytes(signEnrollmentToken(clusterId, token, ada)),
      (text) => openEnrollmentToken(new TextDecoder().decode(text), clusterId),
    ),
    event: sample(
      {
        kind: 'failed',
        timeMs,
        data: {
          what: 'round',
          code: 'TIMEOUT',
          message: 'no answer',
          attempt: 2,
          keyId,
          culprits: [peer],
          silent: [self],
        },
      },
      (content) => signEvent(clusterId, ada, sid, firstEvent, content).envelope,
      (envelope) => openEvent(envelope, clusterId).event,
    ),
    result: sample(
      {
        ...head,
        ...signed,
        requestId,
        suite: 'ed25519',
        groupKey,
        signature: bytes(64),
        signers: requesters,
      },
      (record) => signing.packResults([signResult(record, ada)])[0]!,
      (packed) => openResult(signing.unpackResults(packed)![0]!, clusterId).record,
    ),
    'pack of results': sample(
      [...'abcd'].map((letter, i) => ({ id: letter.repeat(52), record: bytes(i + 1) })),
      (results) => signPack(results, { clusterId, clusterName: 'lab' }, ada, 9).value,
      (value) => [...contentsOf(value)].map(([id, record]) => ({ id, record })),
    ),
    'result, ECDSA': sample(
      {
        ...head,
        ...signedWithEcdsa,
        groupKey: bytes(33),
        signature: bytes(65),
        signers: requesters,
      },
      (record) => signing.packResults([signResult(record, ada)])[0]!,
      (packed) => openResult(signing.unpackResults(packed)![0]!, clusterId).record,
    ),
    'result, FROST with a path': sample(
      {
        ...head,
        ...signedWithPath,
        groupKey: bytes(32),
        signature: bytes(64),
        signers: requesters,
      },
      (record) => signing.packResults([signResult(record, ada)])[0]!,
      (packed) => openResult(signing.unpackResults(packed)![0]!, clusterId).record,
    ),
  },
  keygen: {
    commit: keygenMessage('commit', { ...head, hash: bytes(32) }),
    round1: keygenMessage('round1', { ...head, commitments: [bytes(32)], proof: bytes(64) }),
    echo: keygenMessage('echo', { ...head, hashes: [bytes(32)] }),
    round2: keygenMessage('round2', { ...head, receiver: 2, subshare: new Secret(bytes(32)) }),
    statement: keygenMessage('statement', {
      ...head,
      keyId,
      transcript: bytes(32),
      ...dealing(2n),
    }),
    complaint: keygenMessage('complaint', {
      ...head,
      accused: 2,
      kind: 'subshare',
      evidence: [bytes(9)],
    }),
    refusal: keygenMessage('refusal', { ...head, reason: 'culprit', complaint: bytes(9) }),
    inquiry: keygenMessage('inquiry', { ...head, proposal: bytes(9) }),
    certificate: sample(
      { kind: 'certificate', body: bytes(9) },
      ({ kind, body }) => keygen.pack(kind, body),
      keygen.unpack,
    ),
  },
  signing: variants('kind', signSigningMessage, openSigning, [
    { kind: 'commitRequest', ...attempt },
    { kind: 'commitment', ...attempt, ...nonces, driver: peer, holderBoot: 5 },
    { kind: 'package', ...attempt, commitments: [bytes(9)] },
    { kind: 'pooled', ...attempt, pairs: [{ holder: peer, boot: 5, seq: 6, ...nonces }] },
    { kind: 'spent', ...attempt },
    { kind: 'share', attempt: bytes(32, 1), share: bytes(32, 2) },
    { kind: 'refuse', code: 'REFUSED_BY_POLICY', rule: 'rate', reason: 'too many' },
    { kind: 'superseded', by: created.sid },
    { kind: 'cancel', reason: 'timeout' },
    { kind: 'ready', ...attempt, peers: [peer] },
    { kind: 'signers', ...attempt, signers: [peer] },
    { kind: 'round', attempt: bytes(32, 1), round: 2, data: bytes(9) },
    { kind: 'fragment', attempt: bytes(32, 1), share: bytes(129, 2) },
    { kind: 'abort', attempt: bytes(32, 1), check: 'vole', peer },
  ]),
  'signing, some items': variants('kind', signSigningMessage, openSigning, [
    { kind: 'commitRequest', ...attempt, items: [0, 2] },
    { kind: 'commitment', ...attempt, ...nonces, items: [0, 2], driver: peer, holderBoot: 5 },
    { kind: 'package', ...attempt, items: [2], commitments: [bytes(9)] },
    {
      kind: 'pooled',
      ...attempt,
      items: [0, 2],
      pairs: [{ holder: peer, boot: 5, seq: 6, next: [9], ...nonces }],
    },
    { kind: 'share', attempt: bytes(32, 1), items: [0, 2], share: bytes(64, 2) },
    { kind: 'refuse', items: [2], code: 'REFUSED_BY_POLICY' },
    { kind: 'superseded', items: [2], by: created.sid },
    { kind: 'cancel', items: [2], reason: 'timeout' },
    { kind: 'signers', ...attempt, items: [0, 2], signers: [peer] },
    { kind: 'round', attempt: bytes(32, 1), item: 2, round: 2, data: bytes(9) },
    { kind: 'fragment', attempt: bytes(32, 1), items: [2], share: bytes(129, 2) },
    { kind: 'blame', evidence: { fault: 'badShare', package: bytes(9), share: bytes(8), item: 2 } },
  ]),
  'ECDSA layout': {
    'OT offer': layout(OFFER),
    'round 1': layout(ROUND_1),
    'round 2': layout(ROUND_2),
    fragment: layout(FRAGMENT),
  },
  blame: variants('fault', blame, evidenceIn, [
    { fault: 'badCommitment', commitment: bytes(9) },
    { fault: 'badPackage', package: bytes(9) },
    { fault: 'twoPackages', first: bytes(9), second: bytes(8) },
    { fault: 'badShare', package: bytes(9), share: bytes(8) },
  ]),
  repair: {
    delta: repairMessage('delta', { ...head, to: 2, part: new Secret(bytes(32)) }),
    sigma: repairMessage('sigma', { ...head, part: new Secret(bytes(32)) }),
    done: repairMessage('done', head),
    refusal: repairMessage('refusal', { ...head, reason: 'bad-part', evidence: bytes(9) }),
  },
  'key change': {
    rules: sample({ keyId: createdId, number: 1, terms }, () => change.body, decodeChange),
    'required policy program': sample(
      { terms: { limits: { policyProgram: true } } },
      () => createChange(key, 0, { ...terms, limits: { policyProgram: true } }).body,
      decodeChange,
    ),
    retirement: sample(
      { number: 1, terms: null },
      () => createChange(key, 0, null).body,
      decodeChange,
    ),
    consent: sample(
      { by: self, change: changeId, timeMs },
      () => signConsent(changeId, timeMs, clusterId, ada).envelope,
      (envelope) => openConsent(envelope, clusterId),
    ),
    confirmation: sample(
      { by: self, configHash: 'ab'.repeat(32) },
      ({ configHash }) => signConfirmation(keyId, configHash, clusterId, ada).envelope,
      (envelope) => openConfirmations([envelope], keyId, clusterId)[0],
    ),
    denial: sample(
      { change: changeId, timeMs, reason: 'not now' },
      (denial) => signDenial(denial, clusterId, ada).envelope,
      (envelope) => openDenial(envelope, clusterId),
    ),
  },
  'key certificate': {
    new: sample({ name: 'release', epoch: 0, ...dealing(2n) }, () => firstLink, keyIn),
    refreshed: sample({ epoch: 1, ...dealing(3n) }, refreshed, keyIn),
    'with changed rules': sample({ epoch: 1, ...terms }, amended, keyIn),
  },
};
