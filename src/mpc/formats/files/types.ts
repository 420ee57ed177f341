/**
 * Signature files and public key files that other tools read, and what the readers find in them.
 * @module
 */

import type { ParsedSignature } from './openpgp-packets.ts';

/** What `sign` can write. */
export const FILE_FORMATS = ['raw', 'ssh', 'minisign', 'signify', 'openpgp'] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];

/** An Ed25519 public key in any format but OpenPGP. */
export interface PlainKey {
  /** RFC 8032, 32 bytes. */
  readonly publicKey: Uint8Array;
  /** The id by which minisign and signify tell keys apart. */
  readonly keyId?: Uint8Array;
  /** The first fields of the key's line in an `allowed_signers` file. */
  readonly signer?: { readonly principals: string; readonly options: string };
  /** The file has 32 bytes and no algorithm, so the key may belong to another suite. */
  readonly isBare?: boolean;
}

/** `isRetired`: the key was revoked or had expired, which says nothing about the signed file. */
export type KeyStatus = Outcome & { readonly isRetired?: boolean };

/** A version 4 primary key or subkey. */
export interface OpenPgpKey {
  readonly fingerprint: Uint8Array;
  readonly algorithm: number;
  /** undefined unless it is an Ed25519 key. */
  readonly publicKey: Uint8Array | undefined;
  /** All times are in seconds since 1970. */
  readonly created: number;
  /** Whether the key could make a signature at the time `made`. */
  status(made: number, now: number): KeyStatus;
}

/** All keys in a file. */
export interface KeyFile {
  readonly plain: readonly PlainKey[];
  readonly openPgp: readonly OpenPgpKey[];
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

/** From `ssh-keygen -Y sign`. */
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
  /** Whether the BLAKE2b hash of the file is signed; if not, the file itself. */
  readonly isHashed: boolean;
  /** The trusted comment, which may be in any encoding. */
  readonly comment: Uint8Array;
  /** Over the signature and the comment. */
  readonly commentSignature: Uint8Array;
}

export type PlainSignature = RawSignature | SshSignature | SignifySignature | MinisignSignature;

export interface OpenPgpSignatureFile {
  readonly form: 'openpgp';
  readonly signatures: readonly (ParsedSignature | Unsupported)[];
  /** The signed text of a cleartext-signed file. */
  readonly text?: Uint8Array;
  /** The hashes that its header announces. */
  readonly hashes?: readonly string[];
}

export type SignatureFile = PlainSignature | OpenPgpSignatureFile;

export type Verdict =
  | {
      readonly valid: true;
      /** Signed with the file: a comment or a time. */
      readonly told?: string;
      /** Something that happened to the key after it made the signature. */
      readonly warning?: string;
    }
  | { readonly valid: false; readonly why: string };

/** The reason why bzzz cannot judge a signature, which may well be valid. */
export interface Unsupported {
  readonly valid?: undefined;
  readonly unsupported: string;
}

export type Outcome = Verdict | Unsupported;

/** Takes a file piece by piece, in constant memory. */
export interface FileCheck<Result = Outcome> {
  update(piece: Uint8Array): void;
  finish(): Result;
}
