/**
 * Content that only some members can read, on the side of the daemon: it finds out whether what a
 * pin names is such content, and gives out its key if this host is a reader. The command line does
 * the rest, so no content passes here in plain bytes.
 * @module
 */
import type { ClusterId } from '../../base/brands.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError } from '../../base/errors.ts';
import { type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { type Source, streamOf } from '../../ucxl/content.ts';
import type { KeyUnwrapper } from '../../ucxl/encrypted/keys.ts';
import { type Preamble, peekPreamble, readPreamble } from '../../ucxl/encrypted/preamble.ts';
import { parseConcrete, parseSeries } from '../../ucxl/parse.ts';
import type { Resolver } from '../../ucxl/resolver.ts';
import type { VersionMetadata } from '../../ucxl/version-reader.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import { standsForBarePin } from './content.ts';

export interface SealedDeps {
  readonly clusterId: ClusterId;
  readonly opener: KeyUnwrapper;
  readonly resolver: Pick<Resolver, 'expand'>;
  readonly versions: Pick<Versions, 'find' | 'withContent'>;
}

/** A version, with the series of its address. */
interface Placed {
  readonly at: string;
  readonly version: VersionMetadata | undefined;
}

/** Opens content for the users of this host. */
export class Sealed {
  readonly #deps: SealedDeps;

  constructor(deps: SealedDeps) {
    this.#deps = deps;
  }

  /**
   * The media type of what a pin names. Bytes that begin like encrypted content are of its type
   * only if a version says so: anybody may store a file that looks like that.
   * @param address with the pin. @param content of which nothing is taken.
   * @returns undefined if no version tells. @throws what the content throws.
   */
  async typeOf(address: string, content: ChunkReader): Promise<string | undefined> {
    const bytes = await peekPreamble(content);
    if (bytes === undefined) return undefined;
    const preamble = preambleIn(bytes);
    if (preamble === undefined) return undefined;
    return (await this.#placed(parseConcrete(address), preamble)).version?.type;
  }

  /**
   * @param address what the user asked for. Content that was written for another address is
   * refused: a program may hand out what it finds at this one.
   * @throws NOT_A_READER; BAD_MESSAGE; INVALID_ADDRESS.
   */
  async unseal(address: string, bytes: Uint8Array): Promise<Uint8Array> {
    const { clusterId, opener, resolver } = this.#deps;
    const preamble = readPreamble(bytes);
    const target = resolver.expand(parseConcrete(address));
    const { at, version } = await this.#placed(target, preamble);
    const author = version === undefined ? {} : { author: version.author };
    if (at !== preamble.at) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `what stands at ${format(target)} was not written for it`,
        {
          why: `it was encrypted for ${preamble.at}, and copied from there`,
          hint: `read it there; \`bzzz get --sealed\` gives the bytes as they are stored`,
          details: { at: preamble.at, ...author },
        },
      );
    }
    const key = opener.unwrap(clusterId, preamble);
    if (key !== undefined) return key;
    const readers = preamble.readers.map(({ peer }) => peer);
    const by = version === undefined ? '' : `; ${version.author} wrote it`;
    throw new BzzzError('NOT_A_READER', `this host cannot read ${format(target)}`, {
      why: `it is for ${readers.join(', ')} only${by}`,
      details: { readers, ...author },
    });
  }

  /**
   * The version that an address means, and the address that the content must have been written for.
   * Only a bare pin names no address, so only then is the preamble's own address accepted.
   */
  async #placed(target: ConcreteAddress, { at }: Preamble): Promise<Placed> {
    const { versions } = this.#deps;
    const asked = series(target);
    const { temporal } = target;
    if (temporal.form !== 'pin') {
      return { at: asked, version: (await versions.find(target)).version };
    }
    const here = await versions.withContent(asked, temporal.cid);
    if (here !== undefined) return { at: asked, version: here };
    const version = await versions.withContent(at, temporal.cid);
    return { at: standsForBarePin(target) ? at : asked, version };
  }
}

/**
 * Checks what a client says it has encrypted, before any reader finds out that it did it wrongly.
 * @param at series of the address where it is put. @returns the same content.
 * @throws BAD_REQUEST; what the content throws.
 */
export async function requireSealedFor(at: string, source: Source): Promise<Source> {
  const content = new ChunkReader(source instanceof Uint8Array ? streamOf(source) : source);
  const bytes = await peekPreamble(content);
  const preamble = bytes === undefined ? undefined : preambleIn(bytes);
  if (preamble?.at === at) return content.rest();
  const found = preamble === undefined ? 'this is not encrypted' : `this is for ${preamble.at}`;
  throw new BzzzError('BAD_REQUEST', `${found}, although readers=some says so for ${at}`, {
    hint: '`bzzz put ADDRESS --for P,...` encrypts; docs/readers.md has the form',
  });
}

/** Undefined for bytes that only begin like a preamble. */
function preambleIn(bytes: Uint8Array): Preamble | undefined {
  try {
    const preamble = readPreamble(bytes);
    parseSeries(preamble.at);
    return preamble;
  } catch {
    // They are a file of somebody else's form.
    return undefined;
  }
}
