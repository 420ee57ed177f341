/**
 * Selects the format of a managed CA.
 * @module
 */

import { fileText } from '../../base/file-text.ts';
import type { CaConfig } from '../../mpc/types.ts';
import { sshFormat } from '../ssh/format.ts';
import type { CaFormat, ManagedKey } from '../types.ts';
import { x509Format } from '../x509/format.ts';
import { decodeOne } from '../x509/pem.ts';
import { isX509Key, type X509Key } from '../x509/templates.ts';

/** The part of a managed key that determines its format. */
export type FormatKey = Omit<X509Key, 'ca'> & Pick<ManagedKey, 'ca'>;

export const formatOf = (key: FormatKey): CaFormat =>
  isX509Key(key) ? x509Format(key) : sshFormat(key);

/**
 * Returns the revocation list in a user's file, as hosts store it. It does not verify the list.
 * @throws BAD_USAGE if a CRL is malformed.
 */
export function decodeList(kind: CaConfig['kind'], bytes: Uint8Array, path: string): Uint8Array {
  return kind === 'ssh'
    ? Buffer.from(`${fileText(bytes, path).trim().replaceAll(/\r\n?/g, '\n')}\n`)
    : decodeOne(bytes, path, 'revocation list').encoded;
}
