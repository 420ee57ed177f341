/**
 * Handles an operator's request to change a key's configuration (`key rules`, and the approval step
 * of `key reshare`). It proposes the change to the operators of the hosts that hold a share, and
 * waits for their votes until the client's deadline. The change stays open if the client
 * disconnects.
 * @module
 */

import type { ChangeId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyRulesRequest } from '../api/requests.ts';
import { checkInUse } from '../certificate/retirement.ts';
import { keyConfigOf, sameKeyConfig } from '../key-config.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { badRequest, timeoutOf } from '../runtime/plan.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import { connectedPeers } from '../runtime/presence.ts';
import { throwIfAborted } from '../runtime/wait.ts';
import type { KeyConfig, KeyInfo, SigningLimits } from '../types.ts';
import { requireConfigSupport } from './holder-versions.ts';
import { checkLimits, checkRules, requestersOf } from './rule-checks.ts';
import type { KeyServices } from './services.ts';
import type { ChangeSession } from './view.ts';

/**
 * Changes a key's rules.
 * @throws BAD_REQUEST, NOT_A_MEMBER; the errors of {@link proposeAndWait}.
 */
export async function changeRules(
  request: KeyRulesRequest,
  signal: AbortSignal,
  services: Pick<KeyServices, 'deps' | 'options' | 'shares' | 'changes'>,
): Promise<KeyEntry> {
  const { keyring, roster, clock } = services.deps;
  const untilMs = clock.now() + timeoutOf(request.timeoutMs, services.options);
  const entry = keyring.get(request.key);
  checkInUse(entry, services.shares);
  const { key } = entry;
  const { requesters, policy = key.policy } = request;
  const limits = checkLimits(limitsOf(key.limits, request.limits));
  const allow = allowedAfter(key, request.allow);
  const { limits: _limits, allow: _allow, ...rest } = keyConfigOf(key);
  const requested = requesters === undefined ? key.requesters : (requesters ?? undefined);
  const config: KeyConfig = {
    ...rest,
    policy,
    requesters: requestersOf(requested, key.parties, roster()),
    ...(limits === undefined ? {} : { limits }),
    ...(allow === undefined ? {} : { allow }),
  };
  if (sameKeyConfig(config, key)) {
    throw badRequest(`key ${key.name} has these rules already`, '`bzzz key show` has its rules');
  }
  return proposeAndWait(entry, config, untilMs, signal, services);
}

const allowedAfter = (key: KeyInfo, requested: KeyRulesRequest['allow']): KeyConfig['allow'] =>
  requested === undefined
    ? key.allow
    : requested === null
      ? undefined
      : checkRules(requested, key.suite);

function limitsOf(
  before: SigningLimits | undefined,
  requested: KeyRulesRequest['limits'],
): SigningLimits {
  const all = { ...before, ...requested };
  const set = Object.entries(all).filter(([, n]) => n !== null && n !== undefined);
  return Object.fromEntries(set);
}

/**
 * Proposes a configuration and waits until it is in effect.
 * @param untilMs the client's deadline, on the monotonic clock.
 * @throws the errors of `KeyChangeManager.propose`; REFUSED_BY_POLICY if the operators denied it;
 * SESSION_EXPIRED if it is still open at the deadline; INTERRUPTED.
 */
export async function proposeAndWait(
  entry: KeyEntry,
  config: KeyConfig,
  untilMs: number,
  signal: AbortSignal,
  { changes, deps }: Pick<KeyServices, 'changes' | 'deps'>,
): Promise<KeyEntry> {
  throwIfAborted(signal);
  requireConfigSupport(connectedHolders(entry.key, deps), config, deps);
  const id = await changes.propose(entry, config);
  const end = await waitForEnd(id, untilMs - deps.clock.now(), signal, { changes, deps });
  if (end.change.state === 'done') return deps.keyring.get(entry.key.keyId);
  if (end.change.state === 'over') {
    throw new BzzzError('REFUSED_BY_POLICY', `key ${entry.key.name} stays as it is`, {
      why: end.change.reason ?? 'the change was not agreed',
      hint: 'ask again when its holders agree',
      details: { rule: 'consent', sessionId: id },
    });
  }
  changes.ended.markAbandoned(id);
  throw stillOpen(end);
}

const connectedHolders = ({ parties }: KeyInfo, deps: PartyDeps): readonly PeerId[] => {
  const connected = connectedPeers(deps);
  return parties.flatMap(({ peerId }) => (connected.has(peerId) ? [peerId] : []));
};

/** The error for a change that has not completed by the client's deadline. */
function stillOpen({ sessionId, change }: ChangeSession): BzzzError {
  const { waitingFor, key, reason = 'its new shares are not made yet' } = change;
  const isOpen = change.state === 'open';
  const short = sessionId.slice(0, 16);
  return new BzzzError(
    'SESSION_EXPIRED',
    isOpen ? `the change of key ${key} waits for consent` : `key ${key} has no new shares yet`,
    {
      why: isOpen ? `asked and not answered: ${waitingFor.join(', ')}` : reason,
      hint: isOpen
        ? `type on these hosts: bzzz session approve ${short}; then it comes about by itself`
        : `it goes on by itself once the hosts are there; \`bzzz key show ${key}\` tells`,
      details: { sessionId, waitingFor },
    },
  );
}

/**
 * Waits until the change ends or `waitMs` has passed, and returns its state.
 * @throws INTERRUPTED.
 */
function waitForEnd(
  id: ChangeId,
  waitMs: number,
  signal: AbortSignal,
  { changes, deps }: Pick<KeyServices, 'changes' | 'deps'>,
): Promise<ChangeSession> {
  return new Promise((resolve, reject) => {
    const settle = (act: () => void): void => {
      stop();
      cancel();
      signal.removeEventListener('abort', onAbort);
      act();
    };
    const checkEnded = (session = changes.find(id)): void => {
      if (session?.sessionId !== id || !['done', 'over'].includes(session.change.state)) return;
      settle(() => resolve(session));
    };
    const onAbort = (): void =>
      settle(() => reject(new BzzzError('INTERRUPTED', 'the request was withdrawn')));
    const stop = changes.onChange((session) => checkEnded(session));
    const cancel = deps.clock.after(Math.max(0, Math.min(waitMs, LIMITS.sessionTtlMs)), () => {
      const session = changes.find(id);
      settle(() =>
        session === undefined
          ? reject(new BzzzError('INTERNAL', `change ${id} is not known any more`))
          : resolve(session),
      );
    });
    signal.addEventListener('abort', onAbort, { once: true });
    checkEnded();
  });
}
