/**
 * Keeps secrets in request bodies away from daemons that they are not meant for. A compromised
 * daemon can lie about its peer id, and has seen a secret even if it refuses the request. So there
 * is no load balancing, failover or discovery for these requests: the caller must name one daemon.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** Fields of request bodies that contain a secret. */
const SECRET_FIELDS = ['share', 'keyPackage', 'passphrase', 'invitation', 'token', 'receipt'];

/**
 * @param body of the request, before it is serialized.
 * @param daemons how many different daemons could receive the request.
 * @throws BAD_REQUEST if the body contains a secret and there is more than one.
 */
export function checkRecipient(body: unknown, daemons: number): void {
  const fields = (body ?? {}) as Readonly<Record<string, unknown>>;
  const secret = SECRET_FIELDS.find((name) => fields[name] !== undefined);
  if (secret === undefined || daemons <= 1) return;
  throw new BzzzError('BAD_REQUEST', `the ${secret} was not sent: it could reach the wrong host`, {
    hint: 'connect with only the endpoint and token of the host that it is meant for',
  });
}
