/**
 * Looks up a managed certificate authority (CA) for a command, without trusting any one host.
 * @module
 */
import { type FormatKey, formatOf } from '../../../ca/format.ts';
import { type CaFormat, type ManagedKey } from '../../../ca/types.ts';
import { caFromJson } from '../../../mpc/ca-json.ts';
import { parseRules } from '../../../mpc/policy/formats/rule-text.ts';
import { type Context } from '../../terminal/context.ts';
import { type CaKey, findCaKey } from './ca-key.ts';

export interface ManagedCa extends Pick<CaKey, 'client' | 'view'> {
  readonly key: FormatKey & Required<Pick<ManagedKey, 'allow' | 'threshold'>>;
  readonly format: CaFormat;
  /** Requests a threshold signature, verifies it, and returns the complete certificate. */
  sign(message: Uint8Array): Promise<Uint8Array>;
}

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
