/**
 * Checks the creation of a managed certificate authority (CA), and its revocations.
 * @module
 */

import { differingField } from '../../base/canonical-json.ts';
import { notManaged, planCa } from '../../ca/key/setup.ts';
import type { Serial } from '../../ca/types.ts';
import { decodeCertificates } from '../../ca/x509/pem.ts';
import { verifiedPath } from '../../ca/x509/profile.ts';
import { isX509Key } from '../../ca/x509/templates.ts';
import { MAX_HOLDERS } from '../../mpc/composition.ts';
import { confirmedStatus, managedCaOf } from '../certificates/confirmed-ca.ts';
import { confirmedList } from '../certificates/confirmed-list.ts';
import { confirmedKey } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import type { Key, RouteInput, Routes } from '../types.ts';
import { falseResult } from './key-change.ts';
import { persistentHosts } from './key-defaults.ts';
import { confirmNewKey, create, trustedHosts, withPeerIds } from './new-key.ts';

/** The daemon's default. */
const REVOKE_MS = 60_000;

/** The serving host chooses the default holders, and could choose so few that it is indispensable. */
async function lacksSpare(
  client: HostClient,
  { parties, participants, composition }: Routes['POST /v1/ca']['body'],
  { threshold, parties: holders }: Key,
): Promise<boolean> {
  if ((parties ?? participants ?? composition) !== undefined || threshold < holders.length)
    return false;
  return holders.length < Math.min(MAX_HOLDERS, (await persistentHosts(client)).length);
}

export async function createCa(
  client: HostClient,
  input: RouteInput<'POST /v1/ca'>,
): Promise<Routes['POST /v1/ca']['result']> {
  const trusted = await trustedHosts(client);
  if (trusted === undefined) return client.unchecked('POST /v1/ca', input);
  const body = withPeerIds(input.body, trusted);
  const plan = planCa(body);
  const created = await create(client, body.name, () =>
    client.unchecked('POST /v1/ca', { ...input, body }),
  );
  // The request may repeat an interrupted one with fewer options, so omitted ones are not compared.
  const { name, guard, policy, limits, purpose } = body;
  const { keyId, publicKey, chain } = created;
  const config = { ...plan, guard, policy, limits, purpose, keyId, publicKey };
  const view = await confirmNewKey(client, 'CA', body, config, trusted);
  const field = differingField(created, { ...plan, name });
  if (field !== undefined)
    throw falseResult(`CA ${name} differs from the request in: ${field}`, 'do not use this CA');
  if (await lacksSpare(client, body, view)) {
    const problem = `CA ${name} needs all of its holders, although the cluster has more persistent hosts`;
    throw falseResult(problem, 'do not use this CA');
  }
  const key = managedCaOf(client, view)?.key;
  if (chain && key && isX509Key(key)) {
    const all = decodeCertificates(Buffer.from(chain.pem), `the chain of CA ${name}`);
    verifiedPath(
      key,
      all.map(({ encoded }) => encoded),
      Date.now(),
    );
  }
  return created;
}

export async function revoke(
  client: HostClient,
  input: RouteInput<'POST /v1/ca/{key}/revoke'>,
): Promise<Routes['POST /v1/ca/{key}/revoke']['result']> {
  if ((await client.witnesses()) === undefined)
    return client.unchecked('POST /v1/ca/{key}/revoke', input);
  const name = input.path.key;
  const ca = managedCaOf(client, await confirmedKey(client, { path: { name } }));
  if (ca === undefined) throw notManaged(name);
  const { serials = [], certificates = [], reason, meta, timeoutMs = REVOKE_MS } = input.body;
  const { list, added, unknown, lacking } = await confirmedList(ca, client.allHosts(), {
    serials: serials as Serial[],
    certificates: certificates.map((text) => Buffer.from(text, 'base64')),
    reason,
    earlier: [],
    isAdopted: (await confirmedStatus(ca)).isAdopted,
    meta,
    timeoutMs: Math.min(timeoutMs, input.timeoutMs ?? timeoutMs),
  });
  return {
    list: list.encoded.toBase64(),
    number: String(list.number),
    added: [...added],
    unknown: [...unknown],
    lacking: [...lacking],
  };
}
