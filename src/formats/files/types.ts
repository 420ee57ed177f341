/**
 * Types for the signature files and public key files of other tools: SSH, minisign, signify and
 * OpenPGP.
 * @module
 */

import type { ParsedSignature } from './openpgp-packets.ts';

/** The output formats of `bzzz sign`. */
export const FILE_FORMATS = ['raw', 'ssh', 'minisign', 'signify', 'openpgp'] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];

/** An Ed25519 public key from any format except OpenPGP, or a P-256 key for SSH signatures. */
export interface PlainKey {
  /** 32 bytes, as in RFC 8032, or a compressed P-256 point of 33 bytes. */
  readonly publicKey: Uint8Array;
  /** The key id used by minisign and signify. */
  readonly keyId?: Uint8Array;
  /** The principals and options from the key's line in an `allowed_signers` file. */
  readonly signer?: { readonly principals: string; readonly options: string };
  /** The file had 32 bytes and no algorithm name, so the key may not be an Ed25519 key at all. */
  readonly isBare?: boolean;
}

/**
 * `isRetired` is set if the signature is invalid because the key was revoked or had expired, rather
 * than because the signed file was modified.
 */
export type KeyStatus = Outcome & { readonly isRetired?: boolean };

/** A version 4 primary key or subkey. */
export interface OpenPgpKey {
  readonly fingerprint: Uint8Array;
  readonly algorithm: number;
  /** Undefined unless it is an Ed25519 key. */
  readonly publicKey: Uint8Array | undefined;
  /** Unix time in seconds, like all times in this interface. */
  readonly created: number;
  /** Whether the key was valid for signing at `signedAt`. */
  status(signedAt: number, now: number): KeyStatus;
}

/** All keys in a file. */
export interface KeyFile {
  readonly plain: readonly PlainKey[];
  readonly openPgp: readonly OpenPgpKey[];
  /** How many different principal lists its `allowed_signers` lines have, whatever their key types. */
  readonly signers?: number;
}

export interface Expected {
  /** The namespace that an SSH signature must have. */
  readonly namespace: string;
  /** The principal that the key's line in an `allowed_signers` file must match. */
  readonly principal?: string | undefined;
  /** Unix time in ms. */
  readonly now: number;
}

/** 64 bytes, as in RFC 8032. */
interface RawSignature {
  readonly form: 'raw';
  readonly signature: Uint8Array;
}

/** ssh-keygen, minisign and signify read only the first signature in a file. */
interface FirstSignature {
  readonly signature: Uint8Array;
  /** Whether other signatures follow it. */
  readonly hasMore: boolean;
}

/** A signature made by `ssh-keygen -Y sign`. */
export interface SshSignature extends FirstSignature {
  readonly form: 'ssh';
  readonly publicKey: Uint8Array;
  readonly namespace: string;
  readonly hash: 'sha256' | 'sha512';
}

export interface SignifySignature extends FirstSignature {
  readonly form: 'signify';
  readonly keyId: Uint8Array;
  /** The rest of the file, which is the message if `signify -e` wrote it. */
  readonly text?: Uint8Array;
}

export interface MinisignSignature extends FirstSignature {
  readonly form: 'minisign';
  readonly keyId: Uint8Array;
  /** Whether the signature covers the file's BLAKE2b hash rather than the file itself. */
  readonly isHashed: boolean;
  /** The trusted comment, which may be in any encoding. */
  readonly comment: Uint8Array;
  /** minisign's global signature, which covers `signature` and `comment`. */
  readonly commentSignature: Uint8Array;
}

export type PlainSignature = RawSignature | SshSignature | SignifySignature | MinisignSignature;

export interface OpenPgpSignatureFile {
  readonly form: 'openpgp';
  readonly signatures: readonly (ParsedSignature | Unsupported)[];
  /** The signed text of a cleartext-signed file. */
  readonly text?: Uint8Array;
  /** The hash algorithms that the `Hash` headers of a cleartext-signed file list. */
  readonly hashes?: readonly string[];
}

export type SignatureFile = PlainSignature | OpenPgpSignatureFile;

export type VerifyResult =
  | {
      readonly valid: true;
      /** Signed metadata: a comment or a timestamp. `told` is its name in the JSON output. */
      readonly told?: string;
      /** Set if the key expired or was revoked after it made the signature. */
      readonly warning?: string;
    }
  | { readonly valid: false; readonly why: string };

/** bzzz cannot decide whether the signature is valid, for the given reason. */
export interface Unsupported {
  readonly valid?: undefined;
  readonly unsupported: string;
}

export type Outcome = VerifyResult | Unsupported;

/** A streaming verifier. It consumes the file in chunks, using constant memory. */
export interface FileCheck<Result = Outcome> {
  update(chunk: Uint8Array): void;
  finish(): Result;
}
