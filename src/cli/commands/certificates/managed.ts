/**
 * Looks up a managed certificate authority (CA) for a command.
 * @module
 */

import type { AuthorityView } from '../../../ca/api-schemas.ts';
import type { FormatKey } from '../../../ca/key/format.ts';
import { notManaged } from '../../../ca/key/setup.ts';
import { type ConfirmedCa, managedCaOf } from '../../../client/certificates/confirmed-ca.ts';
import { caFromJson } from '../../../mpc/ca-json.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { type CaKey, findCaKey } from './ca-key.ts';

export interface ManagedCa extends ConfirmedCa {
  readonly client: ControlClient;
  readonly view: CaKey['view'];
  /** Requests a threshold signature, verifies it, and returns the complete certificate. */
  sign(message: Uint8Array): Promise<Uint8Array>;
}

/** The caller must have confirmed the view, or trust its host. */
export const keyOfView = (view: AuthorityView): FormatKey => ({
  ...view,
  groupKey: Buffer.from(view.publicKey, 'hex'),
  ca: caFromJson(view.ca),
});

export function asManagedCa({ client, view, rawSign }: CaKey): ManagedCa | undefined {
  const ca = managedCaOf(client, view);
  return (
    ca && {
      ...ca,
      client,
      view,
      sign: async (message) => ca.format.encodeCertificate(message, await rawSign(message)),
    }
  );
}

/** @throws NOT_FOUND if the key is not managed, and the errors of {@link findCaKey}. */
export async function findManagedCa(
  context: Context,
  name: string,
  meta?: string,
): Promise<ManagedCa> {
  const key = await findCaKey(context, name, meta);
  const ca = asManagedCa(key);
  if (ca === undefined) throw notManaged(key.name);
  return ca;
}
