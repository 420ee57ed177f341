/**
 * The statements that a client signs with its *login key*, a temporary Ed25519 key. A *proof* ties
 * that key to a credential in the access list. verifier.ts is the hosts' side; this file loads no
 * schemas, so that clients start quickly.
 * @module
 */

import { encode } from '@ipld/dag-cbor';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHash, taggedHashHex } from '../base/bytes.ts';
import type { SigningKey } from './ed25519.ts';

/** All times in this file are Unix times in ms. */
export type Proof =
  | {
      readonly type: 'ssh';
      readonly loginKey: Uint8Array;
      readonly expires: number;
      /** The SSH signature of {@link encodeDelegation}, in the namespace `delegation@bzzz`. */
      readonly signature: Uint8Array;
    }
  /** The token's `nonce` or `aud` is the {@link tokenBinding}. */
  | { readonly type: 'oidc'; readonly loginKey: Uint8Array; readonly idToken: string };

/** Asks one host for a bearer token. `pin` is the TLS key that the client saw. */
export interface Login {
  readonly peerId: PeerId;
  readonly pin: string;
  readonly expires: number;
}

export interface RequestedSignature {
  /** Set if the user selected the key by its public key, as ssh does. */
  readonly publicKey?: Uint8Array;
  /** SHA-256 of the message. */
  readonly messageHash: Uint8Array;
  /** The hash and the derivation path, as in the API. The hash of a PSBT is `PSBT_HASH`. */
  readonly hash?: string;
  readonly path?: string;
  /** The note for approvers, which the API calls `meta`. */
  readonly note?: string;
}

/**
 * The operation that a user requests. A client derives it from its own input, and needs nothing
 * from the host, which could lie. `key` is the key's name or ID, as the user typed it.
 */
export type Subject =
  | ({ readonly action: 'sign'; readonly key: string } & RequestedSignature)
  /** Covers each of its items, and can get no approvals. Only hosts with the tag `groups/1` read it. */
  | {
      readonly action: 'sign-list';
      readonly key: string;
      readonly items: readonly RequestedSignature[];
    }
  /** Revokes certificates of a managed CA. */
  | {
      readonly action: 'revoke';
      readonly key: string;
      readonly serialsHash: Uint8Array;
      readonly note?: string;
    }
  /** `point` is U of a `tdh2` ciphertext, whose own proof binds it to one key. */
  | {
      readonly action: 'decrypt';
      readonly key?: string;
      readonly label: string;
      readonly point: Uint8Array;
    }
  /** The age identity, and the ephemeral shares of the file's stanzas. */
  | {
      readonly action: 'decrypt-age';
      readonly key?: string;
      readonly identity: string;
      readonly shares: readonly Uint8Array[];
    };

/** Identifies a set of serial numbers in their canonical form, in any order. */
export const serialsHash = (serials: readonly string[]): Uint8Array =>
  taggedHash('bzzz/access/serials/1', encode([...new Set(serials)].sort()));

export interface UserRequest {
  readonly user: string;
  readonly subject: Subject;
  /** The only host that may present this request to the holders. */
  readonly via: PeerId;
  /** 16 random bytes, so that an approval covers only one request. */
  readonly nonce: Uint8Array;
  readonly expires: number;
}

export interface Approval {
  readonly user: string;
  /** The {@link requestHash}. */
  readonly request: string;
  /** The key as the approver's client knew it. These fields affect what it displays. */
  readonly key: string;
  readonly keyId: string;
  readonly suite: string;
  readonly groupKey: Uint8Array;
}

/** Asks for a key under one of the user's prefixes. A replay yields the same key. */
export interface Creation {
  /** The JSON body of `POST /v1/owned-keys`, with peer IDs in place of host names. */
  readonly options: string;
  /** The only host that may present this request to the holders. */
  readonly via: PeerId;
  readonly expires: number;
}

export interface Statements {
  readonly login: Login;
  readonly request: UserRequest;
  readonly approval: Approval;
  readonly creation: Creation;
}

export type StatementKind = keyof Statements;

/** A client's login key, with the proof of whose it is. */
export interface LoginKey {
  readonly clusterId: ClusterId;
  readonly key: SigningKey;
  readonly proof: Proof;
}

/** The content that a user's SSH key signs. */
export const encodeDelegation = (
  clusterId: ClusterId,
  { loginKey, expires }: { readonly loginKey: Uint8Array; readonly expires: number },
): Uint8Array => encode({ v: 1, clusterId, loginKey, expires });

/** Binds an ID token to a login key, so that a host that sees the token cannot use it. */
export const tokenBinding = (clusterId: ClusterId, loginKey: Uint8Array): string =>
  `bzzz-${taggedHashHex('bzzz/access/token/1', clusterId, loginKey)}`;

/** The bytes that a login key signs. They include the proof, so that nobody can exchange it. */
export const statementDigest = <Kind extends StatementKind>(
  kind: Kind,
  clusterId: ClusterId,
  body: Statements[Kind],
  proof: Proof,
): Uint8Array => taggedHash(`bzzz/access/${kind}/1`, clusterId, encode({ body, proof }));

/** Identifies a request, in hex. */
export const requestHash = (clusterId: ClusterId, request: UserRequest): string =>
  taggedHashHex('bzzz/access/request-hash/1', clusterId, encode(request));

/** The key's certificate has this hash instead of the statement, whose proof may be an ID token. */
export const creationHash = (clusterId: ClusterId, creation: Creation): string =>
  taggedHashHex('bzzz/access/creation-hash/1', clusterId, encode(creation));

/** @param body must not contain `undefined` or fractions. */
export const signStatement = <Kind extends StatementKind>(
  kind: Kind,
  body: Statements[Kind],
  { clusterId, key, proof }: LoginKey,
): Uint8Array =>
  encode({ body, proof, signature: key.sign(statementDigest(kind, clusterId, body, proof)) });
