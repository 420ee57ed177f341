/**
 * Verifies the signatures of users' statements. That says who signed, and grants nothing: pass the
 * identity to `userOf` with the current list.
 * @module
 */

import { type KeyObject, verify } from 'node:crypto';
import { z } from 'zod';
import { BATCH_REQUESTS } from '../base/batches.ts';
import { BoundedMap } from '../base/bounded-map.ts';
import type { ClusterId } from '../base/brands.ts';
import { taggedHashHex } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { LOGIN_COMMAND } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import { nativeSodium } from '../base/native-sodium.ts';
import { ed25519PublicKey } from './ed25519.ts';
import type { Claims, Identity } from './identity.ts';
import { sshSigner } from './ssh-signature.ts';
import {
  encodeDelegation,
  type Proof,
  type StatementKind,
  type Statements,
  statementDigest,
  tokenBinding,
} from './statements.ts';
import { ACCESS_LIMITS, LOGIN_NAME } from './types.ts';

const CACHED_DELEGATIONS = 1_024;

const bytes32 = field.bytes(32);
const user = z.string().regex(LOGIN_NAME);

const proof = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.literal('ssh'),
    loginKey: bytes32,
    expires: field.uint,
    signature: field.bytesUpTo(ACCESS_LIMITS.sshSignatureBytes),
  }),
  z.strictObject({
    type: z.literal('oidc'),
    loginKey: bytes32,
    idToken: field.text(ACCESS_LIMITS.idTokenBytes),
  }),
]);

const signature = z.strictObject({
  publicKey: field.bytesUpTo(64).exactOptional(),
  messageHash: bytes32,
  hash: field.text(64).exactOptional(),
  path: field.text(256).exactOptional(),
  note: field.text(LIMITS.metaBytes).exactOptional(),
});

const subject = z.discriminatedUnion('action', [
  signature.extend({ action: z.literal('sign'), key: field.text(64) }),
  z.strictObject({
    action: z.literal('sign-list'),
    key: field.text(64),
    items: z.array(signature).min(1).max(BATCH_REQUESTS),
  }),
  z.strictObject({
    action: z.literal('revoke'),
    key: field.text(64),
    serialsHash: bytes32,
    note: field.text(LIMITS.metaBytes).exactOptional(),
  }),
  z.strictObject({
    action: z.literal('decrypt'),
    key: field.text(64).exactOptional(),
    label: field.text(LIMITS.labelBytes),
    point: bytes32,
  }),
  z.strictObject({
    action: z.literal('decrypt-age'),
    key: field.text(64).exactOptional(),
    identity: field.text(256),
    shares: z.array(bytes32).max(LIMITS.ageStanzas),
  }),
]);

const request = { user, subject, via: field.peerId, nonce: field.bytes(16), expires: field.uint };
const bareRequest = z.strictObject(request);

interface Signed<Body> {
  readonly body: Body;
  readonly proof: Proof;
  readonly signature: Uint8Array;
}

const signed = <Shape extends z.core.$ZodLooseShape>(body: Shape) =>
  z.strictObject({ body: z.strictObject(body), proof, signature: field.bytes(64) });

const SCHEMAS: { readonly [Kind in StatementKind]: z.ZodType<Signed<Statements[Kind]>> } = {
  login: signed({ peerId: field.peerId, pin: field.text(64), expires: field.uint }),
  request: signed(request),
  creation: signed({
    options: field.text(ACCESS_LIMITS.evidenceBytes),
    via: field.peerId,
    expires: field.uint,
  }),
  approval: signed({
    user,
    request: field.hash(),
    key: field.text(64),
    keyId: field.hash(),
    suite: field.text(32),
    groupKey: field.bytesUpTo(64),
  }),
};

/**
 * Decodes a statement without verifying it.
 * @throws BAD_MESSAGE.
 */
export const decodeStatement = <Kind extends StatementKind>(
  kind: Kind,
  bytes: Uint8Array,
): Signed<Statements[Kind]> =>
  decode(`signed ${kind}`, SCHEMAS[kind], bytes, ACCESS_LIMITS.evidenceBytes);

/**
 * Decodes a request as approvers receive it: without the proof, which may contain an ID token.
 * @throws BAD_MESSAGE.
 */
export const decodeRequest = (bytes: Uint8Array): Statements['request'] =>
  decode('request', bareRequest, bytes, ACCESS_LIMITS.evidenceBytes);

export interface Verified<Body> {
  readonly body: Body;
  readonly identity: Identity;
}

/**
 * Checks an ID token's signature with the keys of its issuer, which must be in the access list.
 * @throws UNAUTHORISED, or PEER_UNREACHABLE if the keys cannot be fetched.
 */
export type IdTokenVerifier = (idToken: string) => Promise<Claims>;

interface LoginKeyOwner {
  readonly identity: Identity;
  readonly key: KeyObject;
}

const badSignature = (what: string): BzzzError =>
  new BzzzError('UNAUTHORISED', `the ${what} has an invalid signature`, {
    why: 'it is damaged, or was signed for another cluster',
    hint: `run ${LOGIN_COMMAND} again`,
  });

export class StatementVerifier {
  readonly #clusterId: ClusterId;
  readonly #verifyIdToken: IdTokenVerifier;
  readonly #delegations = new BoundedMap<string, LoginKeyOwner>(CACHED_DELEGATIONS);
  readonly #requests = new WeakMap<Uint8Array, Promise<Verified<unknown>>>();

  constructor(clusterId: ClusterId, verifyIdToken: IdTokenVerifier) {
    this.#clusterId = clusterId;
    this.#verifyIdToken = verifyIdToken;
  }

  /**
   * @param bytes must not change afterwards. A request is verified once for all callers with this array.
   * @throws BAD_MESSAGE, UNAUTHORISED, and the errors of {@link IdTokenVerifier}.
   */
  verify<Kind extends StatementKind>(
    kind: Kind,
    bytes: Uint8Array,
  ): Promise<Verified<Statements[Kind]>> {
    if (kind !== 'request') return this.#verify(kind, bytes);
    const verified = this.#requests.getOrInsertComputed(bytes, () =>
      this.#verify(kind, bytes).catch((thrown: unknown) => {
        // An identity provider may be reachable next time.
        this.#requests.delete(bytes);
        throw thrown;
      }),
    );
    return verified as Promise<Verified<Statements[Kind]>>;
  }

  async #verify<Kind extends StatementKind>(
    kind: Kind,
    bytes: Uint8Array,
  ): Promise<Verified<Statements[Kind]>> {
    const { body, proof, signature } = decodeStatement(kind, bytes);
    const { identity, key } = await this.#ownerOf(proof);
    const digest = statementDigest(kind, this.#clusterId, body, proof);
    // libsodium is faster, and accepts a subset of what OpenSSL accepts (base/envelope.ts).
    const isValid =
      nativeSodium().addon?.crypto_sign_verify_detached(signature, digest, proof.loginKey) ||
      verify(null, digest, key, signature);
    if (!isValid) throw badSignature(kind);
    return { body, identity };
  }

  async #ownerOf(proof: Proof): Promise<LoginKeyOwner> {
    const { loginKey } = proof;
    if (proof.type === 'oidc') {
      const claims = await this.#verifyIdToken(proof.idToken);
      const binding = tokenBinding(this.#clusterId, loginKey);
      return { identity: { type: 'oidc', claims, binding }, key: ed25519PublicKey(loginKey) };
    }
    const id = taggedHashHex('bzzz/access/proof/1', encode(proof));
    const known = this.#delegations.get(id);
    if (known !== undefined) return known;
    const content = encodeDelegation(this.#clusterId, proof);
    const fingerprint = sshSigner('delegation@bzzz', content, proof.signature);
    if (fingerprint === undefined) throw badSignature('login key');
    const identity = { type: 'ssh', fingerprint, expires: proof.expires } as const;
    const owner = { identity, key: ed25519PublicKey(loginKey) };
    this.#delegations.set(id, owner);
    return owner;
  }
}
