/**
 * Creates a key under a prefix of the user, or returns the one that an earlier call created. Its
 * holders compare a new key with the user's signed request, and two witnesses confirm the result.
 * @module
 */
import { matchingPrefix, prefixesOf } from '../../access/permissions.ts';
import { differingField } from '../../base/canonical-json.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { DEFAULT_SUITE } from '../../threshold/suite-names.ts';
import { isRetired, type Key, stateOf } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { pinName, viewOfKey } from '../known-names.ts';
import { bestEffortRead, quorumRead } from '../quorum-read.ts';
import type { RouteInput } from '../types.ts';
import { falseResult, keyAfterChange } from './key-change.ts';
import { expectedConfig, trustedHosts, withPeerIds, withRuleDefaults } from './new-key.ts';

type Input = RouteInput<'POST /v1/owned-keys'>;
type AnyGuard = Omit<Input, 'body'> & {
  readonly body: Omit<Input['body'], 'guard'> & Pick<RouteInput<'POST /v1/keys'>['body'], 'guard'>;
};

/** Asks the witnesses about the logged-in user. Unless two agree, one positive response suffices. */
async function userSatisfies(
  client: HostClient,
  test: (prefixes: readonly string[], isOperator: boolean) => boolean,
): Promise<boolean> {
  const { responses } = await bestEffortRead(client, async (host) => {
    const { admin = false, may = [] } = (await host.unchecked('GET /v1/whoami')).user ?? {};
    return test(prefixesOf({ may }), admin || may.includes('operate'));
  });
  return responses.includes(true);
}

/** Whether a request for a key with this name must use the user's permission `keys:PREFIX`. */
export async function isOwnedName(client: HostClient, name: string): Promise<boolean> {
  if (client.login === undefined) return false;
  // Unless the user is an operator, another name is refused with an error that lists the prefixes.
  return userSatisfies(client, (prefixes, isOperator) =>
    isOperator ? matchingPrefix(prefixes, String(name)) !== undefined : prefixes.length > 0,
  );
}

const alwaysGuarded = (name: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `key ${name} cannot be unguarded`, {
    why: 'a key that is created with the permission keys:PREFIX is always guarded',
    hint: 'omit the option for the guard',
  });

/** Names the first option that the key does not have. Operators may have changed its configuration. */
function mismatchIn(key: Key, request: Input['body']): string | undefined {
  const { name, suite = DEFAULT_SUITE, purpose = '', threshold, parties, requesters } = request;
  if (key.configNumber !== 0) return differingField(key, { name, suite, purpose });
  const { policy = 'auto', guard = { approvals: 0 } } = request;
  const participants = key.parties.map(({ peerId }) => peerId).sort();
  return differingField(
    { ...key, participants, parties: participants.length },
    {
      name,
      ...expectedConfig({ ...request, suite, policy, guard }, key.allow),
      threshold,
      parties,
      participants: request.participants?.toSorted(),
      requesters: requesters?.length ? [...new Set(requesters)].sort() : participants,
    },
  );
}

const exists = ({ name }: Key, why: string): BzzzError =>
  new BzzzError('CONFLICT', `a key named ${name} already exists`, {
    why,
    hint: `choose another name, or check the key with \`bzzz key show ${name}\``,
  });

/** @throws CONFLICT if the name belongs to a different key; the errors of the route. */
export async function createOwnedKey(client: HostClient, input: AnyGuard): Promise<Key> {
  const { guard, ...fields } = input.body;
  if (guard === null) throw alwaysGuarded(fields.name);
  const trusted = await trustedHosts(client);
  const body = withPeerIds(
    { ...fields, ...(guard && { guard }) },
    trusted ?? client.login?.selectableHosts ?? [],
  );
  const { name } = body;
  const factOf = (key: Key): unknown => [stateOf(key), key.configNumber === 0];
  const isComplete = ({ status }: Key): boolean => status !== 'pending';
  // Reading first keeps one host from withholding an existing key. If the read fails, so will the
  // request or its confirmation, unless the key merely does not exist yet.
  const read = (host: HostClient) =>
    viewOfKey(host, { path: { name } }).catch((thrown: unknown) => {
      if (toBzzzError(thrown).code === 'NOT_FOUND') return null;
      throw thrown;
    });
  let key = await quorumRead(client, read, (one) => one && factOf(one)).catch(() => null);
  if (key === null || !isComplete(key)) {
    await client.unchecked('POST /v1/owned-keys', { ...input, body: withRuleDefaults(body) });
    key = await keyAfterChange(client, `key ${name}`, name, factOf, isComplete);
  }
  if (!isComplete(key)) throw falseResult(`key ${name} was not completed`, 'repeat the request');
  if (key.owner === undefined) throw exists(key, 'it was not created by a user with keys:PREFIX');
  // The permission `read` also shows the keys of other programs.
  const { prefix } = key.owner;
  if (!(await userSatisfies(client, (prefixes) => prefixes.includes(prefix))))
    throw exists(key, `it belongs to the users with the permission keys:${prefix}`);
  if (isRetired(key)) throw exists(key, 'it is retired');
  const field = mismatchIn(key, body);
  if (field !== undefined)
    throw exists(key, `it differs from the request in: ${field}`).withDetails({ field });
  await pinName(client, name, key, { isConfirmed: trusted !== undefined, creation: body });
  return key;
}
