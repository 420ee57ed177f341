/**
 * Adds *evidence* to a logged-in client's requests to create, sign, decrypt and revoke: the user's
 * signature of the operation, which the holders of a guarded key verify. It is derived from the
 * outgoing HTTP request alone, so every front end gets it and no host has a say in it.
 * @module
 */

import { createHash, randomBytes } from 'node:crypto';
import {
  type LoginKey,
  type Subject,
  serialsHash,
  signStatement,
} from '../../access/statements.ts';
import { ACCESS_LIMITS } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import { OPERATION_HEADER } from '../../base/token-text.ts';
import { PSBT_HASH } from '../../formats/types.ts';
import { encodeBatch } from '../batcher.ts';
import { type RouteWith, routeOf } from '../declarations.ts';
import type { BatchPart } from '../host.ts';
import { KEY_NAME_HEADER, PUBLIC_KEY_HEADER } from '../key-selection.ts';

/** Each call of `read` must start from the beginning. */
type Body = Uint8Array | Blob | { read(): AsyncIterable<Uint8Array> };

export interface OutgoingRequest {
  readonly method: string;
  /** Includes the query string. */
  readonly path: string;
  /** With lowercase names, and with `content-type`. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: Body | undefined;
}

export interface Requester {
  readonly user: string;
  /** The host that will receive the request. */
  readonly via: PeerId;
  /** 16 random bytes. Keep them across a failover, so that audit logs show one operation. */
  readonly nonce?: Uint8Array | undefined;
  /** Returns a login key that is valid until that Unix time in ms, or for as long as possible. */
  loginKey(untilMs: number): LoginKey | Promise<LoginKey>;
}

/** The query parameters, overridden by the fields of a JSON body. Nothing is validated. */
type Fields = Readonly<Record<string, unknown>>;

const POINT_BYTES = 32;
/** The position of the label's length in a `tdh2` ciphertext. The label and U follow it. */
const LABEL_LENGTH_AT = 9;

const isText = (value: unknown): value is string => typeof value === 'string';
const fromBase64 = (value: unknown): Buffer => Buffer.from(isText(value) ? value : '', 'base64');

async function hashOf(body: Body): Promise<Uint8Array> {
  const hash = createHash('sha256');
  if (body instanceof Uint8Array) return hash.update(body).digest();
  for await (const part of 'read' in body ? body.read() : body.stream()) hash.update(part);
  return hash.digest();
}

const isRaw = ({ headers }: OutgoingRequest): boolean =>
  headers?.['content-type'] === 'application/octet-stream';

function messageOf({ message, encoding = 'hex' }: Fields): Uint8Array | undefined {
  const isKnown = encoding === 'hex' || encoding === 'base64' || encoding === 'utf8';
  return isKnown && isText(message) ? Buffer.from(message, encoding) : undefined;
}

type SignSubject = Extract<Subject, { action: 'sign' }>;

async function signSubject(
  fields: Fields,
  request: OutgoingRequest,
): Promise<SignSubject | undefined> {
  const { key, hash, path, meta } = fields;
  const message = isRaw(request) ? (request.body ?? new Uint8Array()) : messageOf(fields);
  if (!isText(key) || message === undefined) return undefined;
  const publicKey = request.headers?.[PUBLIC_KEY_HEADER];
  return {
    action: 'sign',
    key,
    messageHash: await hashOf(message),
    ...(publicKey !== undefined && { publicKey: Buffer.from(publicKey, 'hex') }),
    ...(isText(hash) && { hash }),
    ...(isText(path) && { path }),
    ...noteOf(meta),
  };
}

async function psbtSubject({ key, psbt, meta }: Fields): Promise<Subject | undefined> {
  if (!isText(key) || !isText(psbt)) return undefined;
  const messageHash = await hashOf(fromBase64(psbt));
  return { action: 'sign', key, messageHash, hash: PSBT_HASH, ...noteOf(meta) };
}

/** The daemon rejects a longer note, with a better error than for invalid evidence. */
const noteOf = (meta: unknown): { readonly note?: string } =>
  isText(meta) && meta !== '' && Buffer.byteLength(meta) <= LIMITS.metaBytes ? { note: meta } : {};

/** Matches the key in the path of a CA's route. */
const CA_KEY = /(?<=^\/v1\/ca\/)[^/]+/;

function revokeSubject({ serials, meta }: Fields, { path }: OutgoingRequest): Subject | undefined {
  const key = CA_KEY.exec(path)?.[0];
  if (key === undefined || !Array.isArray(serials) || !serials.every(isText)) return undefined;
  return { action: 'revoke', key, serialsHash: serialsHash(serials), ...noteOf(meta) };
}

function namedKey({ headers }: OutgoingRequest): { readonly key?: string } {
  const name = headers?.[KEY_NAME_HEADER];
  return name === undefined ? {} : { key: decodeURIComponent(name) };
}

/** The label is the one that the user expects, whatever the ciphertext says. */
function decryptSubject(
  { ciphertext, label = '' }: Fields,
  request: OutgoingRequest,
): Subject | undefined {
  const bytes = fromBase64(ciphertext);
  const at = LABEL_LENGTH_AT + 1 + (bytes[LABEL_LENGTH_AT] ?? 0);
  const point = bytes.subarray(at, at + POINT_BYTES);
  if (!isText(label) || point.length !== POINT_BYTES) return undefined;
  return { action: 'decrypt', label, point, ...namedKey(request) };
}

function ageSubject({ identity, stanzas }: Fields, request: OutgoingRequest): Subject | undefined {
  if (!isText(identity) || !Array.isArray(stanzas)) return undefined;
  // The daemon skips invalid stanzas too.
  const shares = stanzas
    .map((stanza) => fromBase64(stanza?.share))
    .filter(({ length }) => length === POINT_BYTES);
  return { action: 'decrypt-age', identity, shares, ...namedKey(request) };
}

type SubjectOf = (
  fields: Fields,
  request: OutgoingRequest,
) => Subject | undefined | Promise<Subject | undefined>;

const CREATE = 'POST /v1/owned-keys';

const SUBJECTS: Readonly<Record<string, SubjectOf>> = {
  'POST /v1/sign': signSubject,
  'POST /v1/sign/psbt': psbtSubject,
  'POST /v1/decrypt': decryptSubject,
  'POST /v1/decrypt/age': ageSubject,
  'POST /v1/ca/{key}/revoke': revokeSubject,
} satisfies Record<Exclude<RouteWith<'joined'>, typeof CREATE>, SubjectOf>;

function jsonOf({ body }: OutgoingRequest): Fields | undefined {
  if (!(body instanceof Uint8Array)) return undefined;
  try {
    return JSON.parse(new TextDecoder().decode(body));
  } catch {
    return undefined; // The daemon reports the syntax error.
  }
}

/** Without a timeout, the daemon's default applies, which is at most one session's lifetime. */
function lifetimeMs({ timeoutMs }: Fields): number {
  const ms = Number(timeoutMs);
  return Number.isInteger(ms) && ms > 0 && ms <= LIMITS.signRequestMs ? ms : LIMITS.sessionTtlMs;
}

function fieldsOf(request: OutgoingRequest): {
  readonly json: Fields | undefined;
  readonly fields: Fields;
} {
  const json = isRaw(request) ? undefined : jsonOf(request);
  const query = new URLSearchParams(/\?.*/s.exec(request.path)?.[0]);
  return { json, fields: { ...Object.fromEntries(query), ...json } };
}

async function signRequest(subject: Subject, ms: number, requester: Requester): Promise<Buffer> {
  const { user, via, nonce = randomBytes(16) } = requester;
  const expires = Date.now() + ms;
  const body = { user, subject, via, nonce, expires };
  return Buffer.from(signStatement('request', body, await requester.loginKey(expires)));
}

async function withCreation<Request extends OutgoingRequest>(
  request: Request,
  { via, loginKey }: Requester,
): Promise<Request> {
  const { evidence: _replaced, ...json } = jsonOf(request) ?? {};
  const expires = Date.now() + Math.min(lifetimeMs(json), LIMITS.sessionTtlMs);
  const body = { options: JSON.stringify(json), via, expires };
  const signed = signStatement('creation', body, await loginKey(expires));
  const evidence = Buffer.from(signed).toString('base64');
  return { ...request, body: Buffer.from(JSON.stringify({ ...json, evidence })) };
}

/**
 * Returns the request with evidence for one host. Call it again for each host that is tried.
 * Other routes are returned unchanged, and so is a request that is too malformed to have a
 * subject, so that the daemon explains the mistake.
 * @throws the errors of `loginKey`, and of reading a streamed body.
 */
export async function withEvidence<Request extends OutgoingRequest>(
  request: Request,
  requester: Requester,
): Promise<Request> {
  const { method, path } = request;
  const declared = routeOf(method, path);
  if (declared === CREATE) return withCreation(request, requester);
  const subjectOf = SUBJECTS[declared];
  if (subjectOf === undefined) return request;
  const { json, fields } = fieldsOf(request);
  const subject = await subjectOf(fields, request);
  if (subject === undefined) return request;

  const signed = await signRequest(subject, lifetimeMs(fields), requester);
  if (json === undefined)
    return { ...request, path: `${path}&evidence=${signed.toString('base64url')}` };
  const evidence = signed.toString('base64');
  return { ...request, body: Buffer.from(JSON.stringify({ ...json, evidence })) };
}

/** With longer fields, a list could exceed the size of a statement, or be invalid as a whole. */
const LISTED_FIELD_BYTES = 64;

const fitsList = ({ hash = '', path = '', publicKey }: SignSubject): boolean =>
  [hash, path, publicKey ?? ''].every((field) => Buffer.byteLength(field) <= LISTED_FIELD_BYTES);

/**
 * Returns the body of a batch with evidence for one host. One statement covers the signatures with the
 * same key and a similar timeout. The host refuses those that need approvals, with `details.alone`.
 * @param nonceOf returns a request's operation ID.
 * @throws the errors of `loginKey`.
 */
export async function batchWithEvidence(
  parts: readonly BatchPart[],
  requester: Requester,
  nonceOf: (part: BatchPart) => Uint8Array,
): Promise<Uint8Array> {
  const listed = await Promise.all(
    parts.map(async (part, index) => {
      const { fields } = fieldsOf(part);
      const isSignature = routeOf(part.method, part.path) === 'POST /v1/sign';
      const subject = isSignature ? await signSubject(fields, part) : undefined;
      const isListed = subject && fields.evidence === undefined && fitsList(subject);
      return isListed ? [{ index, subject, ms: lifetimeMs(fields) }] : [];
    }),
  );
  const lists = Map.groupBy(
    listed.flat(),
    ({ subject, ms }) => `${Math.ceil(ms / ACCESS_LIMITS.clockSkewMs)} ${subject.key}`,
  );
  const statements: string[] = [];
  const positions = new Map<number, number>();
  for (const list of lists.values()) {
    const [first, second] = list;
    if (first === undefined || second === undefined) continue;
    const items = list.map(({ subject: { action: _a, key: _k, ...item } }) => item);
    const subject = { action: 'sign-list', key: first.subject.key, items } as const;
    const signed = await signRequest(subject, Math.max(...list.map(({ ms }) => ms)), requester);
    for (const { index } of list) positions.set(index, statements.length);
    statements.push(signed.toString('base64'));
  }
  const complete = parts.map((part, index) => {
    const [nonce, evidence] = [nonceOf(part), positions.get(index)];
    if (evidence === undefined) return withEvidence(part, { ...requester, nonce });
    return { ...part, headers: { ...part.headers, [OPERATION_HEADER]: nonce.toHex() }, evidence };
  });
  return encodeBatch(await Promise.all(complete), statements);
}
