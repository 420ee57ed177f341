/**
 * Finds the key of `encrypt` or `decrypt`, and fails over between the hosts in a token file.
 * @module
 */
import { errorLine } from '../../../base/error-line.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { isDecryptionSuite } from '../../../mpc/types.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { warningLines } from '../../terminal/text.ts';

/** In the order in which they are tried. */
export type Hosts = readonly [ControlClient, ...ControlClient[]];

/**
 * Sends a request to one host after another.
 * @param request receives the hosts that have not failed, and uses the first.
 * @throws the first error that `mayContinue` rejects, or that of the last host.
 */
export async function failOver<T>(
  context: Context,
  hosts: Hosts,
  mayContinue: (error: BzzzError) => boolean,
  request: (hosts: Hosts) => Promise<T>,
): Promise<T> {
  try {
    return await request(hosts);
  } catch (thrown) {
    const [, next, ...more] = hosts;
    const error = toBzzzError(thrown);
    if (next === undefined || context.signal.aborted || !mayContinue(error)) throw thrown;
    context.io.err.write(warningLines([`trying the next host: ${errorLine(error)}`]));
    return failOver(context, [next, ...more], mayContinue, request);
  }
}

/**
 * Returns a key, and the hosts from the first that knows it.
 * @throws NOT_SUPPORTED for a signing key; the daemon's errors.
 */
export async function findDecryptionKey(
  context: Context,
  name: string,
  verb: 'encrypt' | 'decrypt',
): Promise<{ readonly key: KeyView; readonly hosts: Hosts }> {
  const found = await failOver(
    context,
    await context.clients({ waitForStart: true }),
    () => true,
    async (hosts) => ({
      key: await hosts[0].invoke('GET /v1/keys/:name', { params: { name } }),
      hosts,
    }),
  );
  const { key } = found;
  if (isDecryptionSuite(key.suite)) return found;
  throw new BzzzError('NOT_SUPPORTED', `key ${key.name} is a signing key, and cannot ${verb}`, {
    why: `${key.suite} keys only sign`,
    hint:
      verb === 'encrypt'
        ? 'create a key with `bzzz key create NAME --suite x25519 --threshold T --parties N`'
        : 'run `bzzz key ls`, and specify a key of the suite x25519 or tdh2',
  });
}
