/**
 * Branded types for ids and counters. The compiler rejects, for example, a session id where a key
 * id is expected, although both are strings.
 * @module
 */

declare const brand: unique symbol;
type Brand<T, B extends string> = T & { readonly [brand]: B };

/** A libp2p peer id in base58. It also identifies a participant in a threshold protocol. */
export type PeerId = Brand<string, 'PeerId'>;
/** Identifies a cluster: a 32-byte hash in lower-case hex. */
export type ClusterId = Brand<string, 'ClusterId'>;
/**
 * The SHA-256 hash of the proposal that starts a session (one run of a threshold protocol), in
 * lower-case hex.
 */
export type SessionId = Brand<string, 'SessionId'>;
/**
 * Identifies a proposed change to a key's configuration: the SHA-256 hash of its body, in
 * lower-case hex.
 */
export type ChangeId = Brand<string, 'ChangeId'>;
/** SHA-256(session id, group public key), in lower-case hex. */
export type KeyId = Brand<string, 'KeyId'>;
/**
 * Identifies a signing request: SHA-256(domain tag, cluster id, key id, purpose, SHA-256(message)),
 * in lower-case hex.
 */
export type RequestId = Brand<string, 'RequestId'>;
/**
 * Identifies a version of the content at an address: the hash of its author and payload, in
 * lower-case hex.
 */
export type VersionId = Brand<string, 'VersionId'>;
/** The index of an entry in the roster chain (the membership log). The genesis entry is epoch 0. */
export type Epoch = Brand<number, 'Epoch'>;
/** The election term, as in Raft. It is 0 before the first election. */
export type Term = Brand<number, 'Term'>;
/** A duration or a monotonic instant, in milliseconds. */
export type Millis = Brand<number, 'Millis'>;

export const millis = (n: number): Millis => n as Millis;
