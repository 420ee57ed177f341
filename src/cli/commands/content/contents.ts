/**
 * Reads content for commands. What was encrypted for this host comes out as it was put.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { ChunkReader } from '../../../base/chunk-reader.ts';
import { TYPE_HEADER } from '../../../frontends/http/body.ts';
import type { RecordDocument } from '../../../node/schemas/schemas.ts';
import { SEALED_TYPE } from '../../../ucxl/sealed/type.ts';
import type { ControlClient } from '../../terminal/client.ts';

export interface ContentQuery {
  readonly address: string;
  readonly fast?: string | undefined;
}

/** Loaded when it is needed, because it takes as long as all the rest of a command. */
export const loadSealing = () => import('./sealing.ts');

/**
 * The content at an address, or of a pin.
 * @param asStored whether encrypted content stays as it is.
 * @throws as `ControlClient.octets`; NOT_A_READER; BAD_MESSAGE if it is damaged.
 */
export async function* partsAt(
  client: ControlClient,
  query: ContentQuery,
  asStored = false,
): AsyncGenerator<Uint8Array> {
  const { content, type } = await begin(client, query);
  if (asStored || type !== SEALED_TYPE) yield* content.rest();
  else yield* (await loadSealing()).opened(client, query.address, content);
}

interface TypedContent {
  readonly octets: readonly Uint8Array[];
  readonly type?: string;
}

/**
 * A content that is for all members, with its type; undefined if it is for some only. It is read
 * once, as another version may stand there a moment later. @throws as `ControlClient.octets`.
 */
export async function contentForAllAt(
  client: ControlClient,
  address: string,
): Promise<TypedContent | undefined> {
  const { content, type } = await begin(client, { address });
  if (type !== SEALED_TYPE) {
    const octets = await gathered(content.rest());
    return typeof type === 'string' ? { octets, type } : { octets };
  }
  await content.close();
  return undefined;
}

async function begin(client: ControlClient, query: ContentQuery) {
  let type: unknown;
  const call = {
    query: { ...query },
    heard: (headers: Readonly<Record<string, unknown>>) => {
      type = headers[TYPE_HEADER];
    },
  };
  const content = new ChunkReader(client.octets('GET', '/v1/records/content', call));
  // The type comes before the first byte.
  await content.peek(1);
  return { content, type };
}

/** The pieces of a content. @param address also a pin. @throws as {@link partsAt}. */
export const contentAt = (client: ControlClient, address: string): Promise<Uint8Array[]> =>
  gathered(partsAt(client, { address }));

/**
 * The address of one content at an address. Use it for a pin that the user did not type: a bare pin
 * decrypts content that was written for any address, this only what was written for `address`.
 */
export const withPin = (address: string, pin: string): string =>
  address.replace(/^ucxl:\/\/[^/]*/, (names) => `${names}/*=${pin}`);

/** All of them, in memory. */
export async function gathered(parts: AsyncIterable<Uint8Array>): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const one of parts) pieces.push(one);
  return pieces;
}

/** The document of `get --json`. @throws as {@link partsAt}, and as `ControlClient.call`. */
export async function recordAt(
  client: ControlClient,
  query: ContentQuery,
  asStored = false,
): Promise<RecordDocument> {
  const record = await client.call<RecordDocument>('GET', '/v1/records/get', {
    query: { ...query },
  });
  if (asStored || record.type !== SEALED_TYPE) return record;
  return (await loadSealing()).openedRecord(client, query.address, record);
}

/** Who can read encrypted content; undefined if that cannot be read now. */
export async function readersOf(
  client: ControlClient,
  pin: string,
): Promise<readonly PeerId[] | undefined> {
  const { readersIn } = await loadSealing();
  const query = { address: pin };
  return readersIn(new ChunkReader(client.octets('GET', '/v1/records/content', { query }))).catch(
    // Its holders may be away. Whoever asks has something else to tell as well.
    () => undefined,
  );
}
