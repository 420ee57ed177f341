/**
 * Signatures that prove who somebody is. Results are records that every member can read, so whoever
 * guesses what a token says finds its signature. With a key that has form rules, these signatures
 * are therefore not published: they stay in the memory of the hosts that took part in making them.
 * A request for one counts as `fresh`: nobody answers it with an earlier signature.
 *
 * Keys without form rules publish everything, because programs read results at their addresses.
 * @module
 */
import type { Form } from '../formats/types.ts';
import type { SigningRequest } from './request.ts';

/** Whether whoever has the signature can pass for somebody. */
const IS_CREDENTIAL: Readonly<Record<Form, boolean>> = {
  'ssh-login': true,
  // Without the private key of its subject, a certificate lets nobody in.
  'ssh-cert': false,
  'ssh-sig': false,
  x509: false,
  jws: true,
  openpgp: false,
  minisign: false,
  raw: false,
};

/** Whether only the hosts that take part may get the signature. */
export const isPrivate = ({ key, what }: Pick<SigningRequest, 'key' | 'what'>): boolean =>
  key.allow !== undefined && IS_CREDENTIAL[what().form];
