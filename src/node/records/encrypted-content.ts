/**
 * The daemon's part in reading and writing content that is encrypted for certain members. It
 * determines whether content is encrypted, and unwraps the content key if this host is one of the
 * readers. The CLI encrypts and decrypts, so plaintext never passes through the daemon.
 *
 * Each write to an address creates a *version*, a signed record of the content's hash and media
 * type. A *pin* is that hash, as a CID, and can be used to request the content. A *series* is an
 * address without a version selector. Encrypted content begins with a *preamble* that names its
 * series and readers.
 * @module
 */
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError } from '../../base/errors.ts';
import { type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { type Source, streamOf } from '../../ucxl/content.ts';
import type { KeyUnwrapper } from '../../ucxl/encrypted/keys.ts';
import { type Preamble, peekPreamble, readPreamble } from '../../ucxl/encrypted/preamble.ts';
import { DECRYPT_OFFLINE } from '../../ucxl/encrypted/unreadable.ts';
import { parseConcrete, parseSeries } from '../../ucxl/parse.ts';
import type { Resolver } from '../../ucxl/resolver.ts';
import type { VersionMetadata } from '../../ucxl/version-reader.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import { isBarePinAddress } from './content.ts';

export interface EncryptedContentDeps {
  readonly clusterId: ClusterId;
  readonly opener: KeyUnwrapper;
  readonly resolver: Pick<Resolver, 'expand'>;
  readonly versions: Pick<Versions, 'find' | 'withContent'>;
  readonly isMember: (peer: PeerId) => boolean;
}

/** A version and its series. */
interface LocatedVersion {
  readonly at: string;
  readonly version: VersionMetadata | undefined;
}

export class EncryptedContent {
  readonly #deps: EncryptedContentDeps;

  constructor(deps: EncryptedContentDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the media type of content that was requested by pin. Content that starts with a
   * preamble counts as encrypted only if a version's media type says so, because anyone can store a
   * file that starts with the same bytes.
   * @param address an address with the pin.
   * @param content is peeked at, not consumed.
   * @returns undefined if there is no preamble, or no version has this content.
   * @throws any error of `content`.
   */
  async typeOf(address: string, content: ChunkReader): Promise<string | undefined> {
    const bytes = await peekPreamble(content);
    if (bytes === undefined) return undefined;
    const preamble = preambleIn(bytes);
    if (preamble === undefined) return undefined;
    return (await this.#locate(parseConcrete(address), preamble)).version?.type;
  }

  /**
   * Returns the content key.
   * @param address the address that the user requested. Content that was encrypted for another
   * address is rejected. Otherwise an attacker could copy a secret to an address that some program
   * reads and publishes.
   * @param bytes the content's preamble.
   * @throws NOT_A_READER; BAD_MESSAGE; INVALID_ADDRESS.
   */
  async unseal(address: string, bytes: Uint8Array): Promise<Uint8Array> {
    const { clusterId, opener, resolver, isMember } = this.#deps;
    const preamble = readPreamble(bytes);
    const target = resolver.expand(parseConcrete(address));
    const { at, version } = await this.#locate(target, preamble);
    const author = version === undefined ? {} : { author: version.author };
    if (at !== preamble.at) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `the content at ${format(target)} was encrypted for a different address`,
        {
          why: `the content was copied from ${preamble.at}`,
          hint: 'read the original address, or use `bzzz get --sealed` to get the encrypted bytes',
          details: { at: preamble.at, ...author },
        },
      );
    }
    const key = opener.unwrap(clusterId, preamble);
    if (key !== undefined) return key;
    const readers = preamble.readers.map(({ peer }) => peer);
    const by = version === undefined ? '' : ` (written by ${version.author})`;
    throw new BzzzError('NOT_A_READER', `this host is not allowed to read ${format(target)}`, {
      why: `the content is encrypted only for ${readers.join(', ')}${by}`,
      ...(!readers.some(isMember) && {
        hint: `no reader is a member any more; ${DECRYPT_OFFLINE}`,
      }),
      details: { readers, ...author },
    });
  }

  /**
   * Finds the version that an address refers to, and the series that its content must be encrypted
   * for. That series is normally the requested one. For a bare pin, it is the series in the
   * preamble.
   */
  async #locate(target: ConcreteAddress, { at }: Preamble): Promise<LocatedVersion> {
    const { versions } = this.#deps;
    const requested = series(target);
    const { temporal } = target;
    if (temporal.form !== 'pin') {
      return { at: requested, version: (await versions.find(target)).version };
    }
    const here = await versions.withContent(requested, temporal.cid);
    if (here !== undefined) return { at: requested, version: here };
    const version = await versions.withContent(at, temporal.cid);
    return { at: isBarePinAddress(target) ? at : requested, version };
  }
}

/**
 * Checks that supposedly encrypted content has a preamble for the right address, so that a client's
 * mistake surfaces at write time.
 * @param at the series being written.
 * @returns the same content.
 * @throws BAD_REQUEST; any error of `source`.
 */
export async function requireEncryptedFor(at: string, source: Source): Promise<Source> {
  const content = new ChunkReader(source instanceof Uint8Array ? streamOf(source) : source);
  const bytes = await peekPreamble(content);
  const preamble = bytes === undefined ? undefined : preambleIn(bytes);
  if (preamble?.at === at) return content.rest();
  const found =
    preamble === undefined
      ? 'the content is not encrypted'
      : `the content is encrypted for ${preamble.at}`;
  throw new BzzzError('BAD_REQUEST', `cannot write to ${at} with readers=some: ${found}`, {
    hint: 'encrypt the content with `bzzz put ADDRESS --for HOST,...` (see docs/reference/ucxl-api.md)',
  });
}

/** Returns undefined if the bytes start like a preamble but are not a valid one. */
function preambleIn(bytes: Uint8Array): Preamble | undefined {
  try {
    const preamble = readPreamble(bytes);
    parseSeries(preamble.at);
    return preamble;
  } catch {
    // The file has some other format.
    return undefined;
  }
}
