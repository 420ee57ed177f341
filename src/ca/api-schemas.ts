/**
 * The API's views of managed certificate authorities (CAs) and of their inventories.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, time, type ViewOf } from '../base/api-schemas.ts';
import { ca, key } from '../mpc/api/responses.ts';

export const authority = z.strictObject({
  name: z.string(),
  keyId: hex,
  suite: key.shape.suite,
  publicKey: hex,
  ca,
  allow: z.array(z.string()).meta({ description: 'Signing rules' }),
  isAdopted: z.boolean().meta({ description: 'The key could sign before it was managed' }),
  isRetired: z.boolean(),
  isWaiting: z.boolean().meta({ description: 'This host was restored, and may lack revocations' }),
  chain: z
    .strictObject({ pem: z.string(), until: time })
    .nullable()
    .meta({ description: 'The X.509 CA certificate, followed by those above it' }),
  list: z
    .strictObject({ number: z.string(), from: time, until: time, entries: count })
    .nullable()
    .meta({ description: 'The newest revocation list' }),
  usage: z
    .strictObject({ rows: count, bytes: count, fraction: z.number() })
    .meta({ description: 'Size of the inventory, and the used fraction of its fullest quota' }),
});
export type AuthorityView = ViewOf<typeof authority>;

export const certificateEntry = z.strictObject({
  id: hex,
  serial: z.string().meta({ description: 'Hexadecimal for X.509, and decimal for SSH' }),
  subject: z.string().meta({ description: 'X.509 subject or SSH identity' }),
  names: z.array(z.string()).meta({ description: 'X.509 names or SSH principals' }),
  role: z.enum(['client', 'server']),
  from: time,
  until: time,
  state: z.enum(['valid', 'expired', 'revoked', 'possibly-issued']).meta({
    description: '`possibly-issued`: a holder agreed to sign, but no signature is known',
  }),
  isDisputed: z.boolean().meta({ description: 'Hosts disagree about this serial number' }),
  source: z.enum(['manual', 'acme', 'listener', 'import']),
  via: peerId,
  by: z.string().meta({ description: 'Caller or ACME account, as reported by the hosts' }),
});
export type CertificateEntry = ViewOf<typeof certificateEntry>;

export const certificatePage = z.strictObject({
  entries: z.array(certificateEntry),
  next: hex.nullable().meta({ description: 'The `after` parameter for the next page' }),
  silent: z.array(peerId).meta({ description: 'Holders that did not respond' }),
  isComplete: z.boolean().meta({
    description: 'The holders that responded include a signer of every certificate',
  }),
});
export type CertificatePage = ViewOf<typeof certificatePage>;
