/**
 * The resources that clients reach with signed requests (RFC 8555, section 7), for one CA.
 * @module
 */
import { z } from 'zod';
import { equalBytes } from '../../base/bytes.ts';
import type { Env } from '../../base/ports.ts';
import type { CaState } from '../state/ca-state.ts';
import { timeText } from '../x509/fields.ts';
import { pemChain, readSignedCertificate } from '../x509/pem.ts';
import {
  baseUrlOf,
  chainOf,
  checkOrder,
  type OfferedChallenge,
  offeredChallenges,
  requestedKey,
} from './certificate.ts';
import { readJson, type SignedRequest } from './jws.ts';
import {
  baseName,
  checkAge,
  newOrder,
  ORDER_LIFETIME_MS,
  type Order,
  orderOf,
  readNewOrder,
  tokenOf,
} from './order.ts';
import { type AcmeResponse, jsonResponse, Problem, problemDocument } from './problem.ts';
import type { Quorum } from './quorum.ts';
import { certificateIdOf, findCertificate } from './renewal-info.ts';
import type { AuthorizationState } from './verdict.ts';

interface Call extends Pick<Env, 'clock' | 'random'> {
  readonly state: CaState;
  readonly quorum: Quorum;
  readonly request: SignedRequest;
  /** Identifies the client for concurrency limits. */
  readonly sender: string;
  /** Frees the request's concurrency slot. */
  readonly release: () => void;
}

type Resource = (call: Call) => AcmeResponse | Promise<AcmeResponse>;

const urlOf = ({ state }: Call, path: string): string => `${baseUrlOf(state.key)}/${path}`;
const expiryOf = ({ createdAt }: Order): string => timeText(createdAt + ORDER_LIFETIME_MS);
const notFound = (detail: string): Problem => new Problem('malformed', detail, { status: 404 });

function currentOrder({ state, request, clock }: Call): Order {
  const order = orderOf(state.key.keyId, request);
  checkAge(order, clock.wallMs());
  return order;
}

function checkIsRead({ request }: Call, detail = 'use POST-as-GET, with an empty payload'): void {
  if (request.payload.length > 0) throw new Problem('malformed', detail);
}

const accountSchema = z.object({
  contact: z.array(z.string()).nullish(),
  onlyReturnExisting: z.boolean().nullish(),
  status: z.string().nullish(),
});

/** Every key already has an account, but certbot fails unless a registration returns 201. */
const newAccount: Resource = ({ request: { payload, account } }) => {
  const { contact, onlyReturnExisting } = readJson(payload, accountSchema, 'the account');
  const view = { status: 'valid', contact: contact ?? [] };
  return jsonResponse(view, { location: account.url }, onlyReturnExisting ? 200 : 201);
};

const existingAccount: Resource = (call) => {
  const { path, payload, account } = call.request;
  if (urlOf(call, path) !== account.url)
    throw new Problem('unauthorized', 'the URL belongs to another account');
  const update = payload.length > 0 ? readJson(payload, accountSchema, 'the account') : {};
  if (update.status === 'deactivated') {
    const detail = 'accounts are not stored, and cannot be deactivated; delete the account key';
    throw new Problem('unauthorized', detail);
  }
  const view = { status: 'valid', contact: update.contact ?? [] };
  return jsonResponse(view, { location: account.url });
};

function replacedBy({ state }: Call, { replacedPrefix }: Order): string | undefined {
  const [entry] = state.inventory.inRange(replacedPrefix);
  return entry && certificateIdOf(state, entry);
}

function orderResponse(
  call: Call,
  order: Order,
  status: string,
  code = 200,
  replaces = replacedBy(call, order),
): AcmeResponse {
  const url = (step: string): string => urlOf(call, `${step}/${order.encoded}`);
  const view = {
    status,
    expires: expiryOf(order),
    identifiers: order.names.map((value) => ({ type: 'dns', value })),
    authorizations: order.names.map((_, index) => `${url('authz')}/${index}`),
    finalize: url('finalize'),
    replaces,
    ...(status === 'valid' && { certificate: url('cert') }),
  };
  return jsonResponse(view, { location: url('order') }, code);
}

const createOrder: Resource = (call) => {
  const { names, replaces } = readNewOrder(call.request);
  // `replaces` grants nothing, so no value is a reason to fail a renewal.
  const replaced = replaces === undefined ? undefined : findCertificate(call.state, replaces);
  const order = newOrder(call.state.key.keyId, call.request, names, replaced?.id, call);
  checkOrder(call.state, order, call.clock.wallMs());
  return orderResponse(call, order, 'pending', 201, replaces);
};

const readOrder: Resource = async (call) => {
  checkIsRead(call);
  const order = currentOrder(call);
  const isIssued = (await call.quorum.certificate(order)) !== undefined;
  return orderResponse(call, order, isIssued ? 'valid' : call.quorum.progress(order));
};

/** Clients that poll a fixed number of times need this long to outlast the retries. */
const pollAgain = ({ status }: AuthorizationState): AcmeResponse['headers'] =>
  status === 'pending' || status === 'processing' ? { 'retry-after': '2' } : {};

function challengeView(
  call: Call,
  order: Order,
  { type, name, path }: OfferedChallenge,
  current: AuthorizationState,
): object {
  const own = current.type === type ? current : ({ status: 'pending' } as const);
  const { status } = own;
  return {
    type,
    status,
    url: urlOf(call, path),
    token: tokenOf(order, name),
    // The field is required. Each holder has its own time, and this is their lower bound.
    ...(status === 'valid' && { validated: timeText(order.createdAt) }),
    ...(own.status === 'invalid' && {
      error: problemDocument(own.failure.type, own.failure.detail),
    }),
  };
}

const authorization: Resource = async (call) => {
  checkIsRead(call, 'authorizations cannot be deactivated; each expires with its only order');
  const order = currentOrder(call);
  const index = Number(call.request.path.split('/')[2]);
  const name = order.names[index];
  if (name === undefined) throw notFound('no such authorization');
  const offered = offeredChallenges(call.state.key, order).filter((one) => one.index === index);
  const current = await call.quorum.authorization(order, index);
  const isFinal = current.status === 'valid' || current.status === 'invalid';
  const view = {
    status: isFinal ? current.status : 'pending',
    expires: expiryOf(order),
    identifier: { type: 'dns', value: baseName(name) },
    ...(name !== baseName(name) && { wildcard: true }),
    challenges: offered
      .filter(({ type }) => !isFinal || current.type === type)
      .map((one) => challengeView(call, order, one, current)),
  };
  return jsonResponse(view, pollAgain(current));
};

const challengeSchema = z.object({});

const challenge: Resource = async (call) => {
  const { state, quorum, request } = call;
  const order = currentOrder(call);
  const offered = offeredChallenges(state.key, order).find(({ path }) => path === request.path);
  if (offered === undefined) throw notFound("no such challenge under the CA's rule");
  const isPoll = request.payload.length === 0;
  if (!isPoll) {
    readJson(request.payload, challengeSchema, 'the challenge response');
    checkOrder(state, order, call.clock.wallMs());
  }
  const current = await (isPoll
    ? quorum.authorization(order, offered.index)
    : quorum.validate(order, offered, request.jws, call.sender, call.release));
  const link = `<${urlOf(call, `authz/${order.encoded}/${offered.index}`)}>;rel="up"`;
  return jsonResponse(challengeView(call, order, offered, current), {
    link,
    ...pollAgain(current),
  });
};

const finalize: Resource = async (call) => {
  const order = currentOrder(call);
  const publicKey = requestedKey(order, call.request.payload);
  // RFC 8555, section 11.1.
  if (equalBytes(publicKey, call.request.account.publicKey))
    throw new Problem('badCSR', 'the certificate must not have the same key as the account');
  const issued = readSignedCertificate(await call.quorum.finalize(order, call.request));
  if (issued === undefined || !equalBytes(issued.publicKey, publicKey))
    throw new Problem('orderNotReady', 'the order was finalized for another key; create a new one');
  return orderResponse(call, order, 'valid');
};

/** It outlives its order. certbot needs the issuer in the chain, even if that is the root. */
const certificate: Resource = async (call) => {
  checkIsRead(call);
  const { state, quorum, request } = call;
  const leaf = await quorum.certificate(orderOf(state.key.keyId, request));
  if (leaf === undefined) throw notFound('no connected holder has a certificate for this order');
  const { certificates } = chainOf(state);
  const chain = [leaf, ...certificates.slice(0, Math.max(1, certificates.length - 1))];
  return {
    status: 200,
    headers: { 'content-type': 'application/pem-certificate-chain' },
    body: pemChain(chain),
  };
};

const RESOURCES: readonly (readonly [path: RegExp, resource: Resource])[] = [
  [/^new-account$/, newAccount],
  [/^account\/[\w-]+$/, existingAccount],
  [/^new-order$/, createOrder],
  [/^order\/[\w-]+$/, readOrder],
  [/^authz\/[\w-]+\/[1-9]?\d$/, authorization],
  [/^challenge\/[\w-]+\/\d+\/[\w-]+$/, challenge],
  [/^finalize\/[\w-]+$/, finalize],
  [/^cert\/[\w-]+$/, certificate],
];

/** The directory lists these, so that clients can show the reason. */
const UNSUPPORTED = new Map([
  ['revoke-cert', 'revocation through ACME is not supported; use `bzzz cert revoke`'],
  ['key-change', 'an account key cannot be changed; register a new account instead'],
]);

/** @param path relative to the CA's base URL. @throws Problem. */
export function resourceAt(path: string): Resource {
  const [, resource] = RESOURCES.find(([pattern]) => pattern.test(path)) ?? [];
  if (resource !== undefined) return resource;
  const reason = UNSUPPORTED.get(path);
  if (reason !== undefined) throw new Problem('unauthorized', reason);
  throw notFound('unknown path; ACME clients start at /acme/KEY/directory');
}
