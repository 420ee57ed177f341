/**
 * Selects the format of a managed CA.
 * @module
 */
import { sshFormat } from '../ssh/format.ts';
import type { CaFormat, ManagedKey } from '../types.ts';
import { x509Format } from '../x509/format.ts';
import { isX509Key, type X509Key } from '../x509/templates.ts';

/** The part of a managed key that determines its format. */
export type FormatKey = Omit<X509Key, 'ca'> & Pick<ManagedKey, 'ca'>;

export const formatOf = (key: FormatKey): CaFormat =>
  isX509Key(key) ? x509Format(key) : sshFormat(key);
