/**
 * The consistency of file requests, for the library, the API agent and the command with a login. They
 * name the defaults in each request, because a daemon of 0.7 has weaker ones. It then either honors
 * the request or rejects it. Pure.
 * @module
 */
import type { BzzzError } from '../base/errors.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Built-in records and content hashes verify themselves, and a daemon rejects `consistent` for them. */
export const isFileAddress = (address: unknown): boolean =>
  /^ucxl:\/\/(?:shared|any|self|n-\w+):(?!node@[\w-]+:registry\b)/i.test(String(address));

const READ = /^GET \/v1\/records\/(?:get|resolve|content|history|navigate|discover|query)$/;
const WRITE = /^(?:POST \/v1\/records\/(?:put|post)|DELETE \/v1\/records)$/;

export const isFileRead = (route: string): boolean => READ.test(route);

/** Returns the query parameters that spell out the defaults of a request. */
export function explicitDefaults(
  route: string,
  query: Fields = {},
  body: Fields = {},
): Readonly<Record<string, string>> {
  if (WRITE.test(route))
    return (query.ack ?? body.ack ?? query.optimistic) === undefined ? { ack: 'quorum' } : {};
  const isDefault = isFileRead(route) && (query.consistent ?? query.stale) === undefined;
  return isDefault && isFileAddress(query.address ?? 'ucxl://any:') ? { consistent: 'true' } : {};
}

/** Whether a daemon that runs 0.7 rejected `consistent`, as it does for a listing. */
export const rejectsConsistent = ({ details }: BzzzError): boolean =>
  details.wants === 'no field named consistent';
