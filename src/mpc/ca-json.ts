/**
 * Converts the configuration of a managed CA to and from its form in the API, with bytes in hex.
 * @module
 */
import { fromHex, toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { CaConfig, KeyConfig } from './types.ts';

export type CaJson =
  | { readonly kind: 'ssh' }
  | {
      readonly kind: 'x509';
      readonly subject: string;
      readonly url?: string | undefined;
      readonly root?: string | undefined;
      readonly keyIdentifier?: string | undefined;
      readonly nameConstraints?: readonly string[] | undefined;
    };

export function caToJson(ca: CaConfig): CaJson {
  if (ca.kind === 'ssh') return ca;
  const { subject, root, keyIdentifier, ...rest } = ca;
  return {
    ...rest,
    subject: toHex(subject),
    ...(root && { root: toHex(root) }),
    ...(keyIdentifier && { keyIdentifier: toHex(keyIdentifier) }),
  };
}

function bytesOf(hex: string): Uint8Array {
  const bytes = fromHex(hex);
  if (bytes !== undefined) return bytes;
  throw new BzzzError('BAD_REQUEST', "the CA's configuration contains invalid hex");
}

/** @throws BAD_REQUEST. */
export function caFromJson(ca: CaJson): CaConfig {
  if (ca.kind === 'ssh') return ca;
  const { kind, subject, url, root, keyIdentifier, nameConstraints } = ca;
  return {
    kind,
    subject: bytesOf(subject),
    ...(url !== undefined && { url }),
    ...(root !== undefined && { root: bytesOf(root) }),
    ...(keyIdentifier !== undefined && { keyIdentifier: bytesOf(keyIdentifier) }),
    ...(nameConstraints && { nameConstraints }),
  };
}

export const configToJson = ({
  ca,
  ...rest
}: KeyConfig): Omit<KeyConfig, 'ca'> & { readonly ca?: CaJson } =>
  ca === undefined ? rest : { ...rest, ca: caToJson(ca) };
