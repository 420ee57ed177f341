/**
 * Prevents secrets in request bodies from reaching the wrong daemon. A compromised daemon can lie
 * about its peer id, and it has seen the secret even if it rejects the request. Requests with
 * secrets therefore get no load balancing, failover or discovery: the caller must configure exactly
 * one daemon.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** Fields of request bodies that contain a secret, and that only the daemon's owner may send. */
const OWNER_FIELDS = [
  'shares',
  'backups',
  'pass',
  'oneTimeSecret',
  'keyPackage',
  'privateKey',
  'passphrase',
];

/** All fields of request bodies that contain a secret. */
const SECRET_FIELDS = ['share', ...OWNER_FIELDS, 'invitation', 'token', 'receipt', 'plaintext'];

function findField(body: unknown, names: readonly string[]): string | undefined {
  const fields = (body ?? {}) as Readonly<Record<string, unknown>>;
  // A number is no secret. It is the fencing `token` of a lock, which any host may renew.
  return names.find((name) => fields[name] !== undefined && typeof fields[name] !== 'number');
}

/**
 * Refuses a request to a remote host that it would reject, but only after it had seen the secret.
 * @param request such as `POST /v1/tokens`.
 * @throws UNAUTHORISED, as the host would.
 */
export function checkRemoteBody(request: string, body: unknown): void {
  // A setting such as `notify.url` is a secret too.
  if (findField(body, OWNER_FIELDS) === undefined && request !== 'POST /v1/config') return;
  throw new BzzzError('UNAUTHORISED', `${request} is restricted to the user that runs the daemon`, {
    why: 'the request may contain a secret, so it was not sent to the remote host',
    hint: 'run the command locally on the host',
    details: { scope: 'owner', byToken: true, route: request },
  });
}

/**
 * @param body the request body, before it is serialized.
 * @param daemons the number of distinct daemons that could receive the request.
 * @throws BAD_REQUEST if the body contains a secret and there is more than one daemon.
 */
export function checkRecipient(body: unknown, daemons: number): void {
  const secret = findField(body, SECRET_FIELDS);
  if (secret === undefined || daemons <= 1) return;
  throw new BzzzError(
    'BAD_REQUEST',
    `refusing to send the ${secret} because it could reach the wrong host`,
    {
      hint: 'use only the endpoint and token of the intended host',
    },
  );
}
