/**
 * Implements `verify` for a result's address, and for its record as `bzzz get` saves it.
 * @module
 */

import { toHex } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { openSavedResult } from '../../../mpc/protocols/sign/machine/result.ts';
import { requireMessage } from '../../../mpc/protocols/sign/signed-request.ts';
import { optionsOf } from '../../../mpc/signing-options.ts';
import { formatPath } from '../../../threshold/derivation/path.ts';
import type { Context } from '../../terminal/context.ts';
import { readMessage } from '../../terminal/input.ts';
import { visible } from '../../terminal/text.ts';
import { refuseSshOptions } from './sign-options.ts';
import type { CheckOptions } from './verify-file.ts';

/** Returns the signature in a record, with the hash and path that verify it. @throws BAD_MESSAGE. */
export function savedSignature(
  bytes: Uint8Array,
): Pick<CheckOptions, 'hash' | 'path'> & { readonly signature: string } {
  const { record } = openSavedResult(bytes);
  const { hash, path } = optionsOf(record);
  return {
    signature: toHex(record.signature),
    hash,
    path: path.length > 0 ? formatPath(path) : undefined,
  };
}

/**
 * Returns the path at which a named key must have signed a result. The result cannot choose it, or a user
 * who may sign at one path could pass for the key itself.
 */
export function expectedPath(
  context: Context,
  { path = 'm' }: Pick<CheckOptions, 'path'>,
  options: Pick<CheckOptions, 'path'>,
): string | undefined {
  if (options.path === undefined && path !== 'm')
    context.warn([`the signature is from the derived key at ${path}; specify the expected --path`]);
  return options.path;
}

/**
 * Verifies the result at an address, and returns the exit code.
 * @param name the key that must have signed it. Like the message, it is optional.
 */
export async function verifyAddress(
  context: Context,
  address: string,
  [name, dash]: readonly (string | undefined)[],
  options: CheckOptions,
): Promise<number> {
  refuseSshOptions(options);
  const hasMessage = (options.file ?? options.message ?? options.hex ?? dash) !== undefined;
  const message = hasMessage
    ? await readMessage(options, dash, context.io.stdin, LIMITS.largeMessageBytes)
    : undefined;
  const client = await context.client({ waitForStart: true });
  const invalid = (why: string): number => {
    context.result({ valid: false, why }, () => `NOT valid: ${visible(why)}\n`);
    return 1;
  };
  const read = async () => {
    if (message !== undefined && message.length <= LIMITS.signMessageBytes)
      return client.invoke('POST /v1/results/verify', {
        body: { address, message: toHex(message) },
      });
    const found = await client.invoke('GET /v1/results', { query: { address } });
    if (message !== undefined) requireMessage(Buffer.from(found.messageHash, 'hex'), message);
    return found;
  };
  const result = await read().catch((thrown: unknown) => {
    if (toBzzzError(thrown).details.messageHash === undefined) throw thrown;
  });
  if (!result) return invalid('the result is for a different message');
  if (!result.verified) {
    throw new BzzzError(
      'NOT_SUPPORTED',
      'this host cannot verify the signature without its message',
      {
        why: 'only the hosts that signed have received the message',
        hint: 'add --file FILE with a message of up to 1 MiB, or run the command on a host that signed',
      },
    );
  }
  const key =
    name === undefined ? result : await client.invoke('GET /v1/keys/{name}', { path: { name } });
  if (key.keyId !== result.keyId)
    return invalid(`the result is from key ${result.key}, not ${name}`);
  const signed = { hash: result.hash, path: result.path ?? 'm' };
  const expected = {
    hash: options.hash,
    path: name === undefined ? options.path : (expectedPath(context, result, options) ?? 'm'),
  };
  for (const option of ['hash', 'path'] as const) {
    if ((expected[option] ?? signed[option]) !== signed[option])
      return invalid(`the result was not signed with --${option} ${expected[option]}`);
  }
  const at = signed.path === 'm' ? '' : ` at path ${result.path}`;
  const what = hasMessage
    ? 'this message'
    : `a message with the SHA-256 hash ${result.messageHash}`;
  context.result(
    { valid: true, ...result },
    () => `${visible(`valid: key ${result.key}${at} signed ${what}`)}\n`,
  );
  return 0;
}
