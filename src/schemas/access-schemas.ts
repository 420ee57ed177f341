/**
 * API schemas for logins and the access list.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, time, type ViewOf } from '../base/api-schemas.ts';

const names = z.array(z.string());
const signedList = z.string().meta({ description: 'Access list with its signatures, in base64' });

const user = z.strictObject({
  name: z.string(),
  admin: z.boolean(),
  may: names,
  allow: names.meta({ description: 'Limited permissions to sign, as KEY=RULE' }),
  expiresAt: time.nullable(),
});
export type UserView = ViewOf<typeof user>;

const member = z.strictObject({ peerId, name: z.string() });
const hosts = z
  .array(
    member.extend({ pin: z.string(), endpoints: names, observer: z.literal(true).exactOptional() }),
  )
  .meta({ description: 'The members whose API address is known, including offline ones' });

export const whoami = z.strictObject({
  caller: z.string(),
  user: user.nullable(),
  host: peerId,
  clusterId: hex,
  clusterName: z.string(),
  hardened: z.boolean(),
  checksOrigin: z
    .boolean()
    .optional()
    .meta({ description: 'Use `hardened` instead', deprecated: true }),
  removed: z
    .array(peerId)
    .optional()
    .meta({ description: 'The latest former members of a hardened cluster' }),
  hosts,
  members: z.array(member),
  providers: z.array(z.strictObject({ issuer: z.string(), client: z.string() })),
});
export type WhoamiResponse = ViewOf<typeof whoami>;

export const loginRequest = z.strictObject({
  login: z.string().meta({ description: 'Signed login statement, in base64' }),
});
export const login = whoami.extend({ token: z.string(), expiresAt: time });

export const listRequest = z.strictObject({ list: signedList });
export const history = z.strictObject({ lists: z.array(signedList) });

export const access = z.strictObject({
  mode: z.enum(['none', 'starting', 'suspended', 'forked', 'serving']),
  hash: hex.nullable(),
  list: signedList.nullable(),
  serial: count,
  quorum: count,
  users: z.array(user.extend({ credentials: names })),
  link: z.string().nullable(),
  host: peerId,
  clusterId: hex,
  hosts,
  members: z.array(
    member.extend({ hash: hex.nullable().meta({ description: 'The list that it last reported' }) }),
  ),
  warnings: names,
  fork: z
    .string()
    .optional()
    .meta({ description: 'Describes a fork of a hardened roster, during which `link` is null' }),
});
export type AccessResponse = ViewOf<typeof access>;
