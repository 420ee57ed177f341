/**
 * The library's `createKey`: it applies the defaults of `bzzz key create`, and accepts an existing key
 * that has the requested configuration.
 * @module
 */
import { differingField } from '../../base/canonical-json.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { MIN_HOLDERS } from '../../mpc/composition.ts';
import { resolveMember } from '../../roster/reference.ts';
import { DEFAULT_SUITE } from '../../threshold/suite-names.ts';
import { hasUsers, isUser } from '../cluster-users.ts';
import type { HostClient } from '../host-client.ts';
import { hostClock } from '../host-clock.ts';
import { GRACE_MS } from '../signatures.ts';
import type { CreateKeyOptions, Key, RouteInput, Routes } from '../types.ts';
import { defaultSize } from './key-defaults.ts';
import { expectedConfig, holderMismatch } from './new-key.ts';
import { createOwnedKey, isOwnedName } from './owned-key.ts';

type Request = Routes['POST /v1/keys']['body'];
/** Without the default size, which changes as the cluster grows. */
type Wanted = Omit<Request, 'threshold'> & { readonly threshold?: number };

const GUARD = { approvals: 0 } as const;
/** How long to wait for a key that an earlier or concurrent request is still generating. */
const GENERATION = { ms: 10_000, pollMs: 200 } as const;

async function completedKey(
  client: HostClient,
  { name, timeoutMs = GENERATION.ms }: Wanted,
): Promise<Key | undefined> {
  const deadline = hostClock.now() + timeoutMs;
  while (hostClock.now() < deadline) {
    try {
      const key = await client.unchecked('GET /v1/keys/{name}', { path: { name } });
      if (key.status !== 'pending') return key;
    } catch (thrown) {
      if (toBzzzError(thrown).code !== 'NOT_FOUND') throw thrown;
    }
    await pause(hostClock, GENERATION.pollMs);
  }
  return undefined;
}

async function withMemberIds(client: HostClient, wanted: Wanted): Promise<Wanted> {
  const { participants, requesters } = wanted;
  if ((participants ?? requesters) === undefined) return wanted;
  const { members } = await client.unchecked('GET /v1/roster');
  const idOf = (host: string): string => resolveMember(members, host);
  return {
    ...wanted,
    ...(participants && { participants: participants.map(idOf) }),
    ...(requesters && { requesters: requesters.map(idOf) }),
  };
}

/** Returns the first field in which an existing key differs from the request. */
function mismatchOf(key: Key, wanted: Wanted): string | undefined {
  if (key.status === 'retired') return 'status';
  const hasSize = (wanted.parties ?? wanted.participants ?? wanted.composition) !== undefined;
  if (!hasSize && key.parties.length < MIN_HOLDERS) return 'parties';
  const field = differingField(key, { ...expectedConfig(wanted, key.allow), imported: false });
  // Replacing a host reshares its keys, which must not make the call fail.
  return field ?? holderMismatch({ ...key, configNumber: 0 }, wanted);
}

/** @param post makes the checked request. */
export async function createWithDefaults(
  client: HostClient,
  post: (input: RouteInput<'POST /v1/keys'>) => Promise<Key>,
  name: string,
  { signal, guard, suite = DEFAULT_SUITE, ...fields }: CreateKeyOptions,
): Promise<Key> {
  const isOwned = await isOwnedName(client, name);
  const wanted = {
    ...Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)),
    name,
    suite,
    ...(guard !== undefined && { guard: guard === true ? GUARD : guard || null }),
  } as Wanted;
  const limits = { signal, timeoutMs: wanted.timeoutMs && wanted.timeoutMs + GRACE_MS };
  try {
    const key = isOwned
      ? await createOwnedKey(client, { ...limits, body: wanted })
      : await post({ ...limits, body: { ...(await defaultSize(client, wanted)), ...wanted } });
    for (const text of key.ruleWarnings ?? []) client.warn(text);
    return key;
  } catch (thrown) {
    // A user accepts only a key that is bound to the user's request, which is an owned key.
    if (toBzzzError(thrown).code !== 'CONFLICT' || (await isUser(client))) throw thrown;
    const key = await completedKey(client, wanted);
    if (key === undefined) throw thrown;
    const expected = guard === undefined && (await hasUsers(client)) ? { guard: GUARD } : {};
    const field = mismatchOf(key, await withMemberIds(client, { ...wanted, ...expected }));
    if (field === undefined) return key;
    throw new BzzzError(
      'CONFLICT',
      `a key named ${name} already exists, and differs in: ${field}`,
      {
        why: 'an existing key is returned only if it has the requested options and is not retired',
        hint: 'choose another name, or read the existing key with key(name)',
        details: { field },
      },
    );
  }
}
