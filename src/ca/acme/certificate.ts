/**
 * What a CA's configuration makes of an order: its challenges and its certificate. Both are
 * deterministic, so every holder can rebuild the certificate and compare the bytes.
 * @module
 */
import { z } from 'zod';
import { memoizeLast, memoizeWeak } from '../../base/memoize.ts';
import { x509KeyProblem } from '../../formats/subject-key.ts';
import { readCertificate } from '../../formats/x509-cert.ts';
import { altNameText } from '../../formats/x509-names.ts';
import { readName } from '../../formats/x509-parts.ts';
import { readRequest } from '../../formats/x509-request.ts';
import { type AcmeRule, acmeRulesOf } from '../managed-key.ts';
import type { CaState } from '../state/ca-state.ts';
import type { Chain, ManagedKey } from '../types.ts';
import { checkPath } from '../x509/chain.ts';
import { timeText, validityFrom } from '../x509/fields.ts';
import { commonName, EMPTY_NAME, hostAltName } from '../x509/names.ts';
import { loadPublicKey, readSigned, readSignedCertificate, signatureProblem } from '../x509/pem.ts';
import { allRequestedNames } from '../x509/request-contents.ts';
import { caPublicKey, isX509Key, leafMessage } from '../x509/templates.ts';
import { fromBase64Url, readJson } from './jws.ts';
import { baseName, type Order } from './order.ts';
import type { ChallengeType } from './ports.ts';
import { Problem } from './problem.ts';

const MAX_COMMON_NAME = 64;
/** Enough for an RSA key of 8,192 bits. */
const MAX_KEY_BYTES = 1_100;

const rulesOf = memoizeWeak(acmeRulesOf);

const originOf = (key: ManagedKey): string | undefined =>
  isX509Key(key) && !key.isRetired && rulesOf(key).length > 0 ? key.ca.url : undefined;

export const servesAcme = (key: ManagedKey): boolean => originOf(key) !== undefined;

const noAcme = ({ name }: ManagedKey): Problem =>
  new Problem('unauthorized', `CA ${name} does not serve ACME`);

export function baseUrlOf(key: ManagedKey): string {
  if (!servesAcme(key)) throw noAcme(key);
  return `${originOf(key)}/acme/${key.keyId}`;
}

export function chainOf({ chain, key }: CaState): Chain {
  if (chain !== undefined) return chain;
  throw new Problem('serverInternal', `the host does not have the certificate of CA ${key.name}`);
}

/** The first rule that allows all the names. */
function ruleFor(key: ManagedKey, { names }: Order): AcmeRule {
  const rules = rulesOf(key);
  const rule = rules.find(({ allowsName }) => names.every(allowsName));
  if (rule !== undefined) return rule;
  const refused = names.find((name) => !rules.some(({ allowsName }) => allowsName(name)));
  const advice = refused?.startsWith('*.')
    ? 'a wildcard needs a rule with wildcard=yes that allows dns-01'
    : `see its rules with \`bzzz key show ${key.name}\``;
  const what = refused ?? 'these names in one certificate';
  throw new Problem(
    'rejectedIdentifier',
    `no acme rule of CA ${key.name} allows ${what}; ${advice}`,
  );
}

export interface OfferedChallenge {
  readonly name: string;
  readonly index: number;
  readonly type: ChallengeType;
  /** Relative to the CA's base URL. */
  readonly path: string;
}

/** @throws Problem if no rule allows the order. */
export function offeredChallenges(key: ManagedKey, order: Order): readonly OfferedChallenge[] {
  const { challenges } = ruleFor(key, order);
  return order.names.flatMap((name, index) =>
    challenges
      .filter((type) => type === 'dns-01' || name === baseName(name))
      .map((type) => ({ name, index, type, path: `challenge/${order.encoded}/${index}/${type}` })),
  );
}

const pathOf = memoizeWeak(({ certificates }: Chain) =>
  certificates.flatMap((one) => readSignedCertificate(one) ?? []),
);

/** Returns why verifiers would reject the certificate, for example under a name constraint. */
function pathProblem(chain: Chain, message: Uint8Array, wallMs: number): string | undefined {
  const [issuer, ...above] = pathOf(chain);
  const leaf = readCertificate(message);
  if (issuer === undefined || leaf === undefined) return 'the chain is malformed';
  return checkPath([issuer, ...above], leaf, wallMs).errors[0];
}

interface Draft {
  readonly message: Uint8Array;
  /** Why the certificate does not fit the CA's profile. */
  readonly problem: string | undefined;
}

/** The part of {@link build} that does not depend on the time. */
function draftOf(state: CaState, order: Order, publicKey: Uint8Array | undefined): Draft {
  const { key, format } = state;
  if (!isX509Key(key)) throw noAcme(key);
  const rule = ruleFor(key, order);
  const { from, until } = validityFrom(order.createdAt, rule.maxMs);
  const [first = ''] = order.names;
  // Control of a DNS name justifies no other purpose.
  const purposes = rule.purposes.filter((one) => one === 'server' || one === 'client');
  const message = leafMessage(key, {
    serial: Buffer.from(order.serial, 'hex'),
    from,
    until: Math.min(until, chainOf(state).until),
    subject: first.length <= MAX_COMMON_NAME ? commonName(first) : EMPTY_NAME,
    publicKey: publicKey ?? caPublicKey(key),
    names: order.names.map(hostAltName),
    purposes: purposes.length > 0 ? purposes : ['server'],
  });
  return { message, problem: format.leafProblem(message, undefined) };
}

/** A host checks one request several times in a row: as server, as holder and as signer. */
const lastDraft = memoizeLast<Draft>();
const lastRequestedKey = memoizeLast<Uint8Array>();

/** @param publicKey defaults to the CA's own key, as a placeholder for the client's. */
function build(state: CaState, order: Order, wallMs: number, publicKey?: Uint8Array): Uint8Array {
  const { key } = state;
  const rule = ruleFor(key, order);
  const chain = chainOf(state);
  if (chain.until <= wallMs) {
    const detail = `the certificate of CA ${key.name} expired at ${timeText(chain.until)}`;
    throw new Problem('serverInternal', detail);
  }
  const draft = lastDraft([key, chain, order.encoded, publicKey], () =>
    draftOf(state, order, publicKey),
  );
  const { message } = draft;
  const problem =
    draft.problem ??
    pathProblem(chain, message, wallMs) ??
    (rule.matches(message, wallMs) ? undefined : 'its rule does not allow the purpose or dates');
  if (problem === undefined) return message;
  throw new Problem(
    'rejectedIdentifier',
    `CA ${key.name} cannot issue the certificate: ${problem}`,
  );
}

/** Makes all the checks that do not need the client's public key. @throws Problem. */
export function checkOrder(state: CaState, order: Order, wallMs: number): void {
  build(state, order, wallMs);
}

/** Returns the unsigned certificate. @param payload of the finalize request. @throws Problem. */
export const certificateFor = (
  state: CaState,
  order: Order,
  payload: Uint8Array,
  wallMs: number,
): Uint8Array => build(state, order, wallMs, requestedKey(order, payload));

/** Bounds the cost of verifying an anonymous client's signature. */
function costProblem(publicKey: Uint8Array): string | undefined {
  if (publicKey.length > MAX_KEY_BYTES) return 'is too long (RSA allows up to 8192 bits)';
  try {
    const { publicExponent = 0n, namedCurve = 'prime256v1' } =
      loadPublicKey(publicKey).asymmetricKeyDetails ?? {};
    if (publicExponent >= 2n ** 32n) return 'has an RSA exponent of more than 32 bits';
    const isCommon = ['prime256v1', 'secp384r1', 'secp521r1'].includes(namedCurve);
    return isCommon ? undefined : 'uses a curve other than P-256, P-384 or P-521';
  } catch {
    return 'is malformed';
  }
}

const finalizeSchema = z.object({ csr: z.string() });

/**
 * Verifies the certificate signing request (CSR), and returns its SubjectPublicKeyInfo. The serving
 * host chose the order, so only the CSR proves which names the client wants.
 * @throws Problem.
 */
export function requestedKey({ encoded, names }: Order, payload: Uint8Array): Uint8Array {
  const { csr } = readJson(payload, finalizeSchema, 'the finalize request');
  return lastRequestedKey([encoded, csr], () => verifyCsr(csr, names));
}

function verifyCsr(csr: string, names: readonly string[]): Uint8Array {
  const signed = readSigned(fromBase64Url(csr, 'the CSR'));
  const request = signed && readRequest(signed.body);
  const subject = request && readName(request.subject);
  if (!signed || !request || !subject) throw new Problem('badCSR', 'the CSR is not valid DER');
  const { publicKey } = request;
  const weakness = x509KeyProblem(publicKey) ?? costProblem(publicKey);
  if (weakness !== undefined) throw new Problem('badCSR', `the key in the CSR ${weakness}`);
  const forgery = signatureProblem(signed, publicKey);
  if (forgery !== undefined) throw new Problem('badCSR', `cannot verify the CSR: ${forgery}`);
  const requested = new Set([
    ...allRequestedNames(request).map(({ tag, content }) => altNameText(tag, content)),
    ...subject.flatMap(([type, value]) => (type === 'CN' ? [value.toLowerCase()] : [])),
  ]);
  if (requested.size !== names.length || !names.every((name) => requested.has(name)))
    throw new Problem('badCSR', `the CSR must have exactly the order's names: ${names.join(', ')}`);
  return publicKey;
}
