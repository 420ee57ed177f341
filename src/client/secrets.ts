/**
 * Prevents secrets in request bodies from reaching the wrong daemon. A compromised daemon can lie
 * about its peer id, and it has seen the secret even if it rejects the request. Requests with
 * secrets therefore get no load balancing, failover or discovery: the caller must configure exactly
 * one daemon.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** Fields of request bodies that contain a secret. */
const SECRET_FIELDS = [
  'share',
  'shares',
  'backups',
  'pass',
  'oneTimeSecret',
  'keyPackage',
  'privateKey',
  'passphrase',
  'invitation',
  'token',
  'receipt',
  'plaintext',
];

/**
 * @param body the request body, before it is serialized.
 * @param daemons the number of distinct daemons that could receive the request.
 * @throws BAD_REQUEST if the body contains a secret and there is more than one daemon.
 */
export function checkRecipient(body: unknown, daemons: number): void {
  const fields = (body ?? {}) as Readonly<Record<string, unknown>>;
  const secret = SECRET_FIELDS.find((name) => fields[name] !== undefined);
  if (secret === undefined || daemons <= 1) return;
  throw new BzzzError(
    'BAD_REQUEST',
    `refusing to send the ${secret} because it could reach the wrong host`,
    {
      hint: 'use only the endpoint and token of the intended host',
    },
  );
}
