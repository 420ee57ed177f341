/**
 * Checks the decoded fields of a built-in record. A result is verified, and two witnesses must agree
 * on any other record. The metadata, and everything about a file, comes from one host.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import { escapeText } from '../../base/escape.ts';
import { parse } from '../../ucxl/parse.ts';
import { parseProtocolAddress } from '../../ucxl/protocol-addresses.ts';
import type { HostClient } from '../host-client.ts';
import { quorumRead, readFromWitnesses } from '../quorum-read.ts';
import type { RouteInput, Routes } from '../types.ts';

const ROUTE = 'GET /v1/records/resolve';
type Resolved = Routes[typeof ROUTE]['result'];

const metadataOf = ({ kind: _kind, fields: _fields, ...metadata }: Resolved): Resolved => metadata;

/** Omits the fields, with a warning, if they cannot be confirmed. */
export async function resolve(
  client: HostClient,
  input: RouteInput<typeof ROUTE>,
): Promise<Resolved> {
  const read = (host: HostClient) => host.unchecked(ROUTE, input);
  if ((await client.witnesses()) === undefined) return read(client);
  const address = String(input.query?.address);
  const kind = /^ucxl:/i.test(address) && parseProtocolAddress(parse(address))?.record;
  if (!kind) return metadataOf(await read(client));
  const metadata = metadataOf(
    await read(client).catch(async (thrown: unknown) => {
      if (toBzzzError(thrown).code !== 'NOT_FOUND') throw thrown;
      return (await readFromWitnesses(client, read)).responses[0] as Resolved;
    }),
  );
  try {
    if (kind !== 'result') return await quorumRead(client, read, (one) => [one.kind, one.fields]);
    const { verifiedResult } = await import('./result.ts');
    const fields = await verifiedResult(client, address, (host) =>
      host.unchecked('GET /v1/results', { ...input, query: { address } }),
    );
    return { ...metadata, kind, fields: { ...fields } };
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    client.warn(escapeText(`omitting the record's unconfirmed fields: ${message}`));
    return { ...metadata, kind };
  }
}
