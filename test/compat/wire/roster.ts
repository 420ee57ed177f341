/** Samples of membership: roster entries, invitations, joining and recovery. */

import { utf8Bytes } from '../../../src/base/bytes.ts';
import { endorseRpc } from '../../../src/roster/endorsements.ts';
import {
  assembleEntry,
  type Change,
  decodeEntry,
  signBody,
  verifyCertified,
} from '../../../src/roster/entry.ts';
import { decodeMessage, encodeMessage, helloOf } from '../../../src/roster/exchange-wire.ts';
import { encodeInvitation, parseInvitation } from '../../../src/roster/invitation.ts';
import { publicKeyOf, signToken } from '../../../src/roster/invitation-token.ts';
import {
  decodeQuery,
  decodeReply,
  encodeQuery,
  encodeReply,
} from '../../../src/roster/invitation-wire.ts';
import {
  decodeMembershipRequest,
  decodeMembershipResponse,
  encodeJoin,
  encodeLeave,
  encodeListRequest,
  encodeMembershipResponse,
} from '../../../src/roster/join-wire.ts';
import { recoverRpc } from '../../../src/roster/recovery-wire.ts';
import { ada, ben } from '../../roster/support.ts';
import {
  bytes,
  chain,
  clusterId,
  coded,
  epoch,
  peer,
  type Samples,
  sample,
  self,
  term,
  timeMs,
  variants,
} from './sample.ts';

const secret = bytes(32, 3);
const token = {
  v: 1,
  clusterId,
  id: bytes(16),
  role: 'persistent',
  noVoter: false,
  expiresAt: timeMs,
  publicKey: publicKeyOf(secret),
} as const;
const ticket = { token, signedToken: signToken(ada, token), secret };
const error = {
  code: 'INVALID_INVITATION',
  message: 'no',
  why: 'revoked',
  try: 'ask again',
} as const;
const readRequest = (request: Uint8Array) => decodeMembershipRequest(clusterId, request);

/** A member forwards the messages of the `join` protocol unchanged on `roster/petition`. */
const membershipRequests: Samples = {
  'request, join': sample(
    { name: 'host-b', have: epoch, token },
    (join) => encodeJoin(ticket, ben, join),
    readRequest,
  ),
  'request, leave': sample(
    { since: epoch, have: epoch },
    (leave) => encodeLeave(clusterId, ben, leave),
    readRequest,
  ),
  response: sample(
    { ok: true, epoch, entries: [bytes(9)] },
    encodeMembershipResponse,
    decodeMembershipResponse,
  ),
  'request, list': sample(
    { hash: 'ab'.repeat(32) },
    ({ hash }) => encodeListRequest(ticket, ben, hash),
    readRequest,
  ),
  'response, list': sample(
    { ok: true, epoch, entries: [], accessList: bytes(9) },
    encodeMembershipResponse,
    decodeMembershipResponse,
  ),
  'response, refused': sample(
    { ok: false, error },
    encodeMembershipResponse,
    decodeMembershipResponse,
  ),
};

export const topics: Record<string, Samples> = {
  'roster/petition': membershipRequests,
  'roster/invitation': {
    request: sample(bytes(16), encodeQuery, decodeQuery),
    response: sample('revoked', encodeReply, decodeReply),
  },
  'roster/endorse': {
    request: coded(endorseRpc.request, {
      v: 1,
      prev: bytes(32),
      change: { kind: 'promote', peer },
      endorsements: [bytes(9)],
    }),
    response: coded(endorseRpc.response, { v: 1, endorsement: bytes(9) }),
  },
  'roster/recover': {
    request: coded(recoverRpc.request, {
      v: 1,
      voters: [peer],
      prev: bytes(32),
      signatures: [bytes(9)],
    }),
    response: coded(recoverRpc.response, { v: 1, signatures: [bytes(9)] }),
  },
};

export const protocols: Record<string, Samples> = {
  join: membershipRequests,
  roster: {
    hello: sample(
      { clusterId, epoch, head: chain.view.head, samples: [{ epoch: 1 }] },
      () => helloOf(chain),
      decodeMessage,
    ),
    ...variants('type', encodeMessage, decodeMessage, [
      { type: 'want', from: 1 },
      { type: 'entries', entries: [bytes(9)] },
      { type: 'done', standing: 'removed', removal: bytes(9) },
      { type: 'refuse', error, evidence: bytes(9) },
    ]),
  },
};

function entryOf(change: Change): Uint8Array {
  const invitation = change.kind === 'admit' ? { invitationId: token.id } : {};
  const body = { v: 1, epoch, term, prev: bytes(32), change, time: timeMs, ...invitation } as const;
  return assembleEntry(clusterId, body, term, [signBody(clusterId, ada, body, term)]).bytes;
}

function changeIn(encoded: Uint8Array): Change {
  const entry = decodeEntry(clusterId, encoded);
  verifyCertified(clusterId, entry, [self]);
  return entry.body.change;
}

export const payloads: Record<string, Samples> = {
  'roster entry': variants('kind', entryOf, changeIn, [
    { kind: 'admit', peer, role: 'persistent', noVoter: true, name: 'host-b' },
    { kind: 'remove', peer, reason: 'left' },
    { kind: 'promote', peer },
    { kind: 'demote', peer },
    { kind: 'recover', voters: [self] },
  ]),
  invitation: {
    text: sample(
      {
        ...ticket,
        genesis: chain.genesis,
        checkpoint: { epoch, head: bytes(32) },
        addresses: ['/ip4/192.0.2.1/tcp/4750'],
      },
      (invitation) => utf8Bytes(encodeInvitation(invitation)),
      (text) => parseInvitation(new TextDecoder().decode(text)),
    ),
  },
};
