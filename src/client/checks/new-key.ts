/**
 * Checks that a new key is the one that the user requested. The serving host could import a private
 * key of its own under that name, drop the guard, or choose holders that it controls.
 * @module
 */

import type { HostAddress } from '../../access/types.ts';
import { differingField } from '../../base/canonical-json.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { newRuleTexts } from '../../mpc/policy/formats/new-rules.ts';
import { withDefaultLimits, withoutFalse } from '../../mpc/policy/suite-limits.ts';
import { resolveMember } from '../../roster/reference.ts';
import { DEFAULT_SUITE } from '../../threshold/suite-names.ts';
import { configOf, differenceOf, type Key } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { pinName } from '../known-names.ts';
import { quorumRead } from '../quorum-read.ts';
import type { RouteInput, Routes } from '../types.ts';
import { falseResult, keyAfterChange } from './key-change.ts';

type Request = Routes['POST /v1/keys']['body'];
type Holders = Pick<Request, 'name' | 'parties' | 'composition' | 'participants' | 'requesters'> & {
  readonly threshold?: number;
};

/** Returns the hosts whose names and peer IDs no voter can have chosen, unless the user trusts one. */
export async function trustedHosts(
  client: HostClient,
): Promise<readonly HostAddress[] | undefined> {
  if ((await client.witnesses()) === undefined || client.login === undefined) return undefined;
  const { linkedHosts, selectableHosts } = client.login;
  const isAdded = ({ peerId, observer }: HostAddress): boolean =>
    !observer && !linkedHosts.some((host) => host.peerId === peerId);
  return [...linkedHosts, ...selectableHosts.filter(isAdded)];
}

/** Replaces the names of hosts with peer IDs, so that the serving host does not resolve them. */
export function withPeerIds<R extends Holders>(request: R, trusted: readonly HostAddress[]): R {
  const idOf = (host: string): string => {
    try {
      return resolveMember(trusted, host);
    } catch (cause) {
      throw new BzzzError('BAD_USAGE', `"${host}" does not identify one host of your link`, {
        why: `the hosts of your link are ${trusted.map(({ name }) => name).join(', ')}`,
        hint: 'check the name; for a new host, specify its full peer ID or log in with a new link',
        cause,
      });
    }
  };
  const { participants, requesters } = request;
  return {
    ...request,
    ...(participants && { participants: participants.map(idOf) }),
    ...(requesters && { requesters: requesters.map(idOf) }),
  };
}

/** Compares the holders with the request, and with the defaults for what the request leaves out. */
export function holderMismatch(key: Key, wanted: Holders): string | undefined {
  const participants = key.parties.map(({ peerId }) => peerId).sort();
  const roles = Object.entries(wanted.composition ?? {}).flatMap(([role, count]) =>
    Array.from({ length: count }, () => role),
  );
  const defaultRoles = wanted.participants ? undefined : participants.map(() => 'persistent');
  return differingField(
    {
      ...key,
      participants,
      parties: participants.length,
      composition: key.parties.map(({ role }) => role).sort(),
      // A pending key has no number.
      configNumber: key.configNumber ?? 0,
    },
    {
      participants: wanted.participants?.toSorted(),
      parties: wanted.parties,
      composition: roles.length > 0 ? roles.sort() : defaultRoles,
      threshold: wanted.threshold ?? Math.floor(participants.length / 2) + 1,
      requesters: wanted.requesters?.length ? [...new Set(wanted.requesters)].sort() : participants,
      // Earlier holders would still have their shares.
      configNumber: 0,
    },
  );
}

/**
 * Returns the new key as two hosts report it.
 * @param noun `key` or `CA`, for errors.
 * @param request with peer IDs.
 * @param config the other fields that the key must have. Null requires a field to be absent.
 * @throws BAD_MESSAGE if it differs; CONFLICT if one host may control a threshold of its holders.
 */
export async function confirmNewKey(
  client: HostClient,
  noun: string,
  request: Holders,
  config: object,
  trusted: readonly HostAddress[],
): Promise<Key> {
  const { name } = request;
  const what = `${noun} ${name}`;
  const mismatchIn = (one: Key): string | undefined =>
    differingField(one, { ...config, name, imported: false }) ?? holderMismatch(one, request);
  // A pending key may never be completed, which would leave its name to another key.
  const isComplete = ({ status }: Key): boolean => status !== 'pending';
  const factOf = (one: Key): unknown => [mismatchIn(one), configOf(one), isComplete(one)];
  const key = await keyAfterChange(client, what, name, factOf, isComplete);
  const field = mismatchIn(key) ?? (isComplete(key) ? undefined : 'status');
  if (field !== undefined)
    throw falseResult(`${what} differs from the request in: ${field}`, `do not use this ${noun}`);
  // One compromised voter can admit hosts of its own, and would then have a threshold of shares.
  const unknown = key.parties
    .map(({ peerId }) => peerId)
    .filter((id) => !trusted.some(({ peerId }) => peerId === id));
  if (request.participants !== undefined || unknown.length + 1 < key.threshold) {
    await pinName(client, name, key, { isNew: true });
    return key;
  }
  throw new BzzzError('CONFLICT', `${what} was created with holders that are not in your link`, {
    why: `a compromised host could have admitted ${unknown.join(', ')} to control the ${noun}`,
    hint: `use the ${noun} only if you know these peer IDs, and log in with a new link before you create another`,
  });
}

/**
 * Sends the request. A host could import a key of its own under the name, and report a failure. The
 * user would then take that key for the result of the request.
 */
export async function create<T>(
  client: HostClient,
  name: string,
  send: () => Promise<T>,
): Promise<T> {
  try {
    return await send();
  } catch (thrown) {
    const { code, details } = toBzzzError(thrown);
    if (code === 'INTERRUPTED' || (code === 'DAEMON_UNREACHABLE' && details.sent === false))
      throw thrown;
    const read = (host: HostClient) => host.unchecked('GET /v1/keys/{name}', { path: { name } });
    // If the hosts cannot tell, the request's own error is the one to report.
    const exists = await quorumRead(client, read, () => true).then(Boolean, () => false);
    if (exists) {
      client.warn(
        `a key named ${name} exists, but it was not checked against this request; any member can create a key under any name, so check its origin, holders and rules with \`bzzz key show ${name}\` before you use it`,
      );
    }
    throw thrown;
  }
}

/** Applies the defaults of new rules before a request is signed, so that all holders read it alike. */
export const withRuleDefaults = <R extends Pick<Partial<Request>, 'allow' | 'suite'>>(
  body: R,
): R =>
  body.allow
    ? { ...body, allow: newRuleTexts(body.allow, (body.suite ?? DEFAULT_SUITE) as Key['suite']) }
    : body;

/**
 * The fields that a new key must have, apart from its holders. Null means absent.
 * @param stored the rules of the key, if an earlier request may have created it.
 */
export function expectedConfig(body: Omit<Request, keyof Holders>, stored?: Key['allow']): object {
  const { suite, policy, purpose = '', guard = null, ca = null, allow } = body;
  return {
    suite,
    // The serving host's setting is the default.
    policy,
    purpose,
    guard,
    ca,
    allow: allow ? newRuleTexts(allow, suite as Key['suite'], { stored }) : null,
    limits: withDefaultLimits(suite as Key['suite'], withoutFalse(body.limits)),
  } satisfies Record<
    Exclude<keyof Request, keyof Holders | 'ephemeral' | 'meta' | 'timeoutMs'>,
    unknown
  >;
}

export async function createKey(
  client: HostClient,
  input: RouteInput<'POST /v1/keys'>,
): Promise<Key> {
  const trusted = await trustedHosts(client);
  if (trusted === undefined) return client.unchecked('POST /v1/keys', input);
  const body = withRuleDefaults(withPeerIds(input.body, trusted));
  const created = await create(client, body.name, () =>
    client.unchecked('POST /v1/keys', { ...input, body }),
  );
  const config = expectedConfig(body);
  const field = differenceOf(created, await confirmNewKey(client, 'key', body, config, trusted));
  if (field === undefined) return created;
  throw falseResult(
    `the serving host's report of key ${body.name} differs from the other hosts' in: ${field}`,
    'do not use this key',
  );
}
