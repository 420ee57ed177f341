/**
 * The simulator's fast replacement for `src/base/envelope.ts`, installed by hooks.ts. It uses a
 * hash in place of a signature. The hash is forgeable, but it binds author, domain and payload as a
 * signature does, and no simulated host forges one.
 */
import type { Ed25519PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../../../src/base/brands.ts';
import { equalBytes, taggedHash, utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Signer } from '../../../src/base/ports.ts';

export interface Opened {
  readonly signer: PeerId;
  readonly payload: Uint8Array;
}

const TAG = 32;

const tagOf = (author: Uint8Array, domain: string, payload: Uint8Array): Uint8Array =>
  taggedHash('toy seal', author, utf8Bytes(domain), payload);

export function createSigner({ publicKey }: Ed25519PrivateKey): Signer {
  const peerId = publicKey.toString() as PeerId;
  const author = utf8Bytes(peerId);
  return {
    peerId,
    seal(domain, payload) {
      const tag = tagOf(author, domain, payload);
      const size = Uint8Array.of(author.length);
      const bytes = new Uint8Array(Buffer.concat([size, author, tag, payload]));
      cacheAuthor(cacheKey(domain, bytes), peerId);
      return bytes;
    },
  };
}

/** Caches the authors of verified envelopes, because several hosts open each one. */
const authors = new Map<string, PeerId>();

function cacheAuthor(name: string, author: PeerId): void {
  if (authors.size > 4_096) authors.clear();
  authors.set(name, author);
}

const cacheKey = (domain: string, bytes: Uint8Array): string =>
  domain + Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');

export function openEnvelope(domain: string, bytes: Uint8Array): Opened {
  const end = 1 + (bytes[0] ?? 0);
  if (bytes.length < end + TAG) throw new BzzzError('BAD_MESSAGE', 'malformed toy envelope');
  const payload = bytes.slice(end + TAG);
  const name = cacheKey(domain, bytes);
  const known = authors.get(name);
  if (known !== undefined) return { signer: known, payload };
  const author = bytes.subarray(1, end);
  if (!equalBytes(bytes.subarray(end, end + TAG), tagOf(author, domain, payload))) {
    throw new BzzzError('BAD_MESSAGE', 'toy envelope is not signed for this domain');
  }
  const signer = Buffer.from(author).toString() as PeerId;
  cacheAuthor(name, signer);
  return { signer, payload };
}

export const readStoredEnvelope = (domain: string, bytes: Uint8Array): Opened =>
  openEnvelope(domain, bytes);

/** Only invitations detach signatures. Their code is loaded with the restore, but never runs. */
function unsupported(): never {
  throw new Error('toy envelopes have no detached signatures');
}

export { unsupported as assembleEnvelope, unsupported as signatureOf };
