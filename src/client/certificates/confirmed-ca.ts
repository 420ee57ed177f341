/**
 * Reads the facts about a managed certificate authority (CA), without trusting any one host.
 * @module
 */
import { type FormatKey, formatOf } from '../../ca/key/format.ts';
import type { CaFormat, ManagedKey } from '../../ca/types.ts';
import type { Path } from '../../ca/x509/chain.ts';
import { type IssuingKey, noCaCertificate, notX509 } from '../../ca/x509/issuance.ts';
import { decodeCertificates } from '../../ca/x509/pem.ts';
import { verifiedPath } from '../../ca/x509/profile.ts';
import { isX509Key } from '../../ca/x509/templates.ts';
import { type CaJson, caFromJson } from '../../mpc/ca-json.ts';
import { parseRules } from '../../mpc/policy/formats/rule-text.ts';
import type { Key } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { quorumRead } from '../quorum-read.ts';

/** The confirmed fields of a key that matter for a CA. */
interface CaView
  extends Pick<Key, 'name' | 'keyId' | 'suite' | 'publicKey' | 'threshold' | 'policy'> {
  readonly parties: readonly { readonly peerId: string }[];
  readonly ca?: CaJson | undefined;
  readonly allow?: readonly string[] | undefined;
}

export interface ConfirmedCa {
  readonly client: HostClient;
  readonly view: CaView;
  readonly key: FormatKey & Required<Pick<ManagedKey, 'allow' | 'threshold'>>;
  readonly format: CaFormat;
}

/** Returns undefined if the key is not managed. */
export function managedCaOf(client: HostClient, view: CaView): ConfirmedCa | undefined {
  const { name, keyId, suite, threshold, ca, allow } = view;
  if (ca === undefined) return undefined;
  const key = {
    name,
    keyId,
    suite,
    groupKey: Buffer.from(view.publicKey, 'hex'),
    threshold,
    ca: caFromJson(ca),
    allow: parseRules(allow ?? []),
    // This only matters for a missing root, and the holders decide whether to sign one.
    isAdopted: false,
  };
  return { client, view, key, format: formatOf(key) };
}

export const confirmedStatus = ({ client, key }: ConfirmedCa) =>
  quorumRead(
    client,
    (host) => host.unchecked('GET /v1/ca/{key}', { path: { key: key.keyId } }),
    ({ isAdopted, isRetired }) => [isAdopted, isRetired],
  );

/**
 * Narrows down the IDs of the CAs that match a signature. A member can announce a fake key
 * with any public key, but its holders cannot prove their shares. If none is proven, all remain.
 */
export async function withoutFakes(
  client: HostClient,
  all: readonly string[],
): Promise<readonly string[]> {
  if (all.length < 2) return all;
  const proven: string[] = [];
  for (const keyId of all) {
    const isProven = async (host: HostClient): Promise<boolean> => {
      const { duplicate } = await host.unchecked('GET /v1/keys/{name}', { path: { name: keyId } });
      return duplicate?.proven !== false;
    };
    if (await quorumRead(client, isProven, String)) proven.push(keyId);
  }
  return proven.length > 0 ? proven : all;
}

/** @throws BAD_REQUEST for an SSH CA. */
export function x509KeyOf({ key }: ConfirmedCa): IssuingKey {
  if (isX509Key(key)) return key;
  throw notX509(key.name);
}

/**
 * Fetches and verifies the CA's chain. If the serving host has no valid one, it asks the witnesses.
 * @throws NOT_FOUND; BAD_REQUEST.
 */
export async function storedPath(ca: ConfirmedCa, { mayBeExpired = false } = {}): Promise<Path> {
  const key = x509KeyOf(ca);
  const read = async (host: HostClient): Promise<Path> => {
    const { chain } = await host.unchecked('GET /v1/ca/{key}', { path: { key: key.keyId } });
    if (!chain) throw noCaCertificate(key);
    const all = decodeCertificates(Buffer.from(String(chain.pem)), `the chain from ${host.name}`);
    const at = Math.min(Date.now(), (mayBeExpired && all[0]?.until) || Infinity);
    return verifiedPath(
      key,
      all.map(({ encoded }) => encoded),
      at,
    );
  };
  return read(ca.client).catch(async (thrown: unknown) => {
    const done = new AbortController();
    const hosts = (await ca.client.witnesses()) ?? [];
    return Promise.any(hosts.map((host) => read(host.until(done.signal))))
      .catch(() => Promise.reject(thrown))
      .finally(() => done.abort());
  });
}
