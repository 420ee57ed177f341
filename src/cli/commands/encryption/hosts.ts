/**
 * Finds the key of `encrypt` or `decrypt` on any host of the login or the token file.
 * @module
 */

import { errorLine } from '../../../base/error-line.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { isDecryptionSuite } from '../../../threshold/suite-names.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';

/**
 * Returns a key, and a client that fails over.
 * @throws NOT_SUPPORTED for a signing key; the daemon's errors.
 */
export async function findDecryptionKey(
  context: Context,
  name: string,
  verb: 'encrypt' | 'decrypt',
): Promise<{ readonly key: KeyView; readonly client: ControlClient }> {
  const client = await context.client({
    waitForStart: true,
    onTokenFailover: (error) => context.warnAlways([`trying the next host: ${errorLine(error)}`]),
  });
  // The ciphertext selects the key of a decryption, so a false view of it does no harm.
  const key = await (verb === 'encrypt'
    ? client.invoke('GET /v1/keys/{name}', { path: { name } })
    : client.viewOfKey(name));
  if (isDecryptionSuite(key.suite)) return { key, client };
  throw new BzzzError('NOT_SUPPORTED', `key ${key.name} is a signing key, and cannot ${verb}`, {
    why: `${key.suite} keys only sign`,
    hint:
      verb === 'encrypt'
        ? 'create a key with `bzzz key create NAME --suite x25519 --threshold T --parties N`'
        : 'run `bzzz key ls`, and specify a key of the suite x25519 or tdh2',
  });
}
