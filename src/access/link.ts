/**
 * The *link*, with which a user logs in for the first time: `bzzz-link1.` and base64url. It is not
 * secret, but it must arrive unaltered, because it has the hosts' TLS key hashes.
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { equalBytes, sha256 } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { withoutSpace } from '../base/file-text.ts';
import { LIMITS } from '../base/limits.ts';
import type { AccessList, HostAddress } from './types.ts';

const PREFIX = 'bzzz-link1.';
const LINK_BYTES = 65_536;
const CHECKSUM_BYTES = 4;
/** Follows the name of a hardened cluster. No cluster's own name has a space. */
const HARDENED = ' (hardened)';

/** An identity provider at which people sign in with a browser. */
export interface Provider {
  readonly issuer: string;
  readonly client: string;
}

export interface Link {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly hosts: readonly HostAddress[];
  readonly providers: readonly Provider[];
  /** Whether the cluster was hardened when a host made the link. Clients pass it on unchanged. */
  readonly hardened?: boolean;
}

const text = z.string().regex(/^\P{Cc}+$/u);

/** Tuples keep the link short enough to paste. */
const schema = z.tuple([
  field.bytes(32),
  text,
  z
    .array(z.tuple([field.peerId, text, field.bytes(32), z.array(text).min(1)]))
    .min(1)
    .max(LIMITS.rosterMembers),
  z.array(z.tuple([text, text])),
]);

const checksum = (bytes: Uint8Array): Uint8Array => sha256(bytes).subarray(0, CHECKSUM_BYTES);

export function formatLink({ clusterId, clusterName, hosts, providers, hardened }: Link): string {
  const bytes = encode([
    Buffer.from(clusterId, 'hex'),
    hardened ? clusterName + HARDENED : clusterName,
    hosts.map((host) => [host.peerId, host.name, Buffer.from(host.pin, 'base64'), host.endpoints]),
    providers.map(({ issuer, client }) => [issuer, client]),
  ]);
  return PREFIX + Buffer.concat([bytes, checksum(bytes)]).toString('base64url');
}

/**
 * Parses a pasted link.
 * @throws BAD_REQUEST. It omits the text, which could be a token that was pasted by mistake.
 */
export function parseLink(pasted: string): Link {
  const link = withoutSpace(pasted);
  const all = Buffer.from(link.slice(PREFIX.length), 'base64url');
  const bytes = all.subarray(0, -CHECKSUM_BYTES);
  if (!link.startsWith(PREFIX) || !equalBytes(checksum(bytes), all.subarray(-CHECKSUM_BYTES))) {
    throw new BzzzError('BAD_REQUEST', 'invalid or incomplete link', {
      why: link.startsWith(PREFIX)
        ? 'its checksum is wrong'
        : link.startsWith('bzzz1')
          ? 'this is an invitation, with which a new host runs `bzzz join INVITATION`'
          : `a link starts with "${PREFIX}"`,
      hint: 'ask an administrator for the output of `bzzz access link`, and copy all of it',
    });
  }
  const [id, name, hosts, providers] = decode('link', schema, bytes, LINK_BYTES);
  const hardened = name.endsWith(HARDENED);
  return {
    clusterId: Buffer.from(id).toString('hex') as ClusterId,
    clusterName: hardened ? name.slice(0, -HARDENED.length) : name,
    hosts: hosts.map(([peerId, name, pin, endpoints]) => ({
      peerId,
      name,
      pin: Buffer.from(pin).toString('base64'),
      endpoints,
    })),
    providers: providers.map(([issuer, client]) => ({ issuer, client })),
    ...(hardened && { hardened }),
  };
}

export function providersOf({ users }: AccessList): readonly Provider[] {
  const providers = new Map<string, Provider>();
  for (const credential of users.flatMap(({ credentials }) => credentials)) {
    if (credential.type !== 'oidc' || credential.client === undefined) continue;
    const { issuer, client } = credential;
    providers.set(`${issuer} ${client}`, { issuer, client });
  }
  return [...providers.values()];
}
