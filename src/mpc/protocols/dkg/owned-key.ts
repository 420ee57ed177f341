/**
 * The proposer's side of creating an owned key (ownership.ts). Creation
 * is idempotent, with the key's name as the idempotency key.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import { BzzzError, type ErrorCode } from '../../../base/errors.ts';
import { pause } from '../../../base/pause.ts';
import type { OwnedKeyRequest } from '../../api/requests.ts';
import type { PartyPool } from '../../pool.ts';
import { NAME_TAKEN_HINT } from '../../request-errors.ts';
import { timeoutOf } from '../../runtime/plan.ts';
import { planWithRetry } from '../../runtime/presence.ts';
import { throwIfAborted } from '../../runtime/wait.ts';
import type { Ownership } from '../../types.ts';
import { admitCreation } from './admit.ts';
import type { DkgContext } from './context.ts';
import { runKeygen } from './create-key.ts';
import { isNameTaken } from './keygen-session.ts';
import { completeRequest, ownershipFor } from './ownership.ts';
import { planKey } from './plan-key.ts';

const POLL_MS = 50;
/** Each failed session leaves a permanent refusal on its holders, so the attempts are few. */
const ATTEMPTS = 6;
/** How a session ends if another host proposes the same name at the same time. */
const COLLISIONS: readonly ErrorCode[] = ['CONFLICT', 'CANCELLED', 'SESSION_FAILED'];

/**
 * Returns the owned key with the requested name, and creates it if there is none. The client
 * compares an existing key with its options, because it could not trust this host to do so.
 * @param statement the user's signed request.
 * @throws the errors of `ownershipFor` and `createKey`; CONFLICT if another key has the name;
 * SESSION_EXPIRED if an earlier attempt is still undecided at the deadline.
 */
export async function ensureOwnedKey(
  request: OwnedKeyRequest,
  statement: Uint8Array,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { deps, options, self } = context;
  const { clock, random } = deps;
  const { name } = request;
  const deadline = clock.now() + timeoutOf(request.timeoutMs, options);
  const { creation, list } = await admitCreation(statement, deps);
  const owner = ownershipFor(name, creation, self, list, clock.wallMs());
  for (let attempts = 0; ;) {
    throwIfAborted(signal);
    const existing = findOwned(name, owner, context);
    if (existing !== undefined) return existing;
    const timeoutMs = Math.ceil(deadline - clock.now());
    if (timeoutMs < 1) throw undecided(name);
    if (isNameTaken(name, context)) {
      await pause(clock, POLL_MS, signal);
      continue;
    }
    try {
      return await generate({ ...request, timeoutMs }, owner, statement, signal, context);
    } catch (thrown) {
      const isCollision = thrown instanceof BzzzError && COLLISIONS.includes(thrown.code);
      if (!isCollision || ++attempts === ATTEMPTS) throw thrown;
      // Exponential backoff with full jitter, from half a second.
      await pause(clock, (random.bytes(1)[0] ?? 0) * 2 ** Math.min(attempts, 4), signal);
    }
  }
}

function findOwned(name: string, { prefix }: Ownership, { deps }: DkgContext): KeyId | undefined {
  const { keyring } = deps;
  if (keyring.byName(name).length === 0 && !keyring.listedNames.isReserved(name)) return undefined;
  const { key } = keyring.get(name);
  if (key.owner?.prefix === prefix) return key.keyId;
  throw new BzzzError('CONFLICT', `a key named ${name} already exists`, {
    why: `it was not created with the permission keys:${prefix}`,
    hint: NAME_TAKEN_HINT,
  });
}

async function generate(
  given: OwnedKeyRequest,
  owner: Ownership,
  statement: Uint8Array,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { deps, options } = context;
  const { request, candidates } = completeRequest(given, deps.roster());
  const pool: PartyPool = {
    ...deps.pool,
    eligible: (suite, role) =>
      deps.pool.eligible(suite, role).filter(({ peerId }) => candidates.includes(peerId)),
  };
  const taken = (name: string): boolean => isNameTaken(name, context);
  const plan = () => planKey(request, taken, options, { ...deps, pool }, owner);
  const { signed, body } = await planWithRetry(plan, () => true, deps, signal);
  const evidence = { request: statement, approvals: [] };
  return runKeygen({ signed, body: { ...body, evidence } }, signal, context);
}

const undecided = (name: string): BzzzError =>
  new BzzzError('SESSION_EXPIRED', `key ${name} is still being created`, {
    why: 'a new key needs all of its holders',
    hint: 'start any host that is offline, or remove it if it is lost, and repeat the request',
  });
