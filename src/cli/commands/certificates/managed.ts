/**
 * Looks up a managed certificate authority (CA) for a command, without trusting any one host.
 * @module
 */

import { BzzzError } from '../../../base/errors.ts';
import type { AuthorityView } from '../../../ca/api-schemas.ts';
import { type FormatKey, formatOf } from '../../../ca/key/format.ts';
import type { CaFormat, ManagedKey } from '../../../ca/types.ts';
import type { Path } from '../../../ca/x509/chain.ts';
import { type IssuingKey, noCaCertificate, notX509 } from '../../../ca/x509/issuance.ts';
import { decodeCertificates } from '../../../ca/x509/pem.ts';
import { verifiedPath } from '../../../ca/x509/profile.ts';
import { isX509Key } from '../../../ca/x509/templates.ts';
import { caFromJson } from '../../../mpc/ca-json.ts';
import { parseRules } from '../../../mpc/policy/formats/rule-text.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { quorumRead } from '../../terminal/quorum-read.ts';
import { type CaKey, findCaKey } from './ca-key.ts';

export interface ManagedCa extends Pick<CaKey, 'client' | 'view'> {
  readonly key: FormatKey & Required<Pick<ManagedKey, 'allow' | 'threshold'>>;
  readonly format: CaFormat;
  /** Requests a threshold signature, verifies it, and returns the complete certificate. */
  sign(message: Uint8Array): Promise<Uint8Array>;
}

/** The caller must have confirmed the view, or trust its host. */
export const keyOfView = (view: AuthorityView): FormatKey => ({
  ...view,
  groupKey: Buffer.from(view.publicKey, 'hex'),
  ca: caFromJson(view.ca),
});

export function asManagedCa({ client, view, groupKey, rawSign }: CaKey): ManagedCa | undefined {
  const { name, keyId, suite, threshold, ca, allow } = view;
  if (ca === undefined) return undefined;
  const key = {
    name,
    keyId,
    suite,
    groupKey,
    threshold,
    ca: caFromJson(ca),
    allow: parseRules(allow ?? []),
    // This only matters for a missing root, and the holders decide whether to sign one.
    isAdopted: false,
  };
  const format = formatOf(key);
  return {
    client,
    view,
    key,
    format,
    sign: async (message) => format.encodeCertificate(message, await rawSign(message)),
  };
}

/** Returns undefined if the key is not managed. @throws the errors of {@link findCaKey}. */
export const findManagedCa = async (
  context: Context,
  name: string,
  meta?: string,
): Promise<ManagedCa | undefined> => asManagedCa(await findCaKey(context, name, meta));

/**
 * Narrows down the IDs of the CAs that match a signature. A member can announce a fake key
 * with any public key, but its holders cannot prove their shares. If none is proven, all remain.
 */
export async function withoutFakes(
  client: ControlClient,
  all: readonly string[],
): Promise<readonly string[]> {
  if (all.length < 2) return all;
  const proven: string[] = [];
  for (const keyId of all) {
    const isProven = async (host: ControlClient): Promise<boolean> => {
      const { duplicate } = await host.invoke('GET /v1/keys/:name', { params: { name: keyId } });
      return duplicate?.proven !== false;
    };
    if (await quorumRead(client, isProven, String)) proven.push(keyId);
  }
  return proven.length > 0 ? proven : all;
}

/** @throws BAD_REQUEST for an SSH CA. */
export function x509KeyOf({ key }: ManagedCa): IssuingKey {
  if (isX509Key(key)) return key;
  throw notX509(key.name);
}

/**
 * Fetches and verifies the CA's chain. If the serving host has no valid one, it asks the witnesses.
 * @throws NOT_FOUND; BAD_REQUEST.
 */
export async function storedPath(ca: ManagedCa, { mayBeExpired = false } = {}): Promise<Path> {
  const key = x509KeyOf(ca);
  const read = async (host: ControlClient): Promise<Path> => {
    const { chain } = await host.invoke('GET /v1/ca/:key', { params: { key: key.keyId } });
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

export const requiredUnlessManaged = (option: string, name: string): BzzzError =>
  new BzzzError('BAD_USAGE', `required option '${option}' not specified`, {
    why: `key ${name} is not a managed CA, so there is no default`,
  });
