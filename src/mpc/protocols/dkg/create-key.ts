/**
 * Creates a key as its proposer: plans it, sends the proposal to the parties, and waits for the
 * certificate. Refreshes, reshares and repairs send their proposals from here too.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { BzzzError, type ErrorShape, toBzzzError } from '../../../base/errors.ts';
import type { Cancel } from '../../../base/ports.ts';
import type { CreateKeyRequest } from '../../api/requests.ts';
import { checkKeygen } from '../../policy/policy.ts';
import { proposalHint } from '../../request-errors.ts';
import type { Live } from '../../runtime/live.ts';
import type { Plan } from '../../runtime/plan.ts';
import { planPatiently } from '../../runtime/presence.ts';
import type { Services } from '../../runtime/services.ts';
import type { Kind, Session } from '../../runtime/session.ts';
import type { Sessions } from '../../runtime/sessions.ts';
import { failureError, waitForEnd } from '../../runtime/wait.ts';
import { type ProposeBody, TOPICS, wire } from '../../runtime/wire.ts';
import type { KeygenProposal } from '../../types.ts';
import { bodyFor } from '../sign/send-proposal.ts';
import { gatheringWish, hasMembersFor } from './gatherings.ts';
import { planKey } from './plan-key.ts';

type KeygenServices = Pick<Services, 'deps' | 'options' | 'self' | 'gatherings' | 'background'>;
type ProposerServices = Pick<Services, 'deps' | 'self' | 'background'>;

/** A session that needs all of its parties. */
type Proposed = Live & Pick<Session<Kind>, 'giveUp'>;

/**
 * Waits for parties (`gatherings.ts`) when there are too few and discovery itself fails.
 * @returns the id of the certified key.
 * @throws what `planKey` and `checkKeygen` throw, before anything is sent or remembered; the
 * refusal of a party; SESSION_FAILED, SESSION_EXPIRED, CANCELLED; INTERRUPTED; what `Gatherings`
 * throw.
 */
export async function createKey(
  request: CreateKeyRequest,
  signal: AbortSignal,
  services: KeygenServices,
  registry: Pick<Sessions, 'policy' | 'nameTaken' | 'openKeygen'>,
): Promise<KeyId> {
  const { deps, options } = services;
  const taken = (name: string): boolean => registry.nameTaken(name);
  // Where discovery itself fails, the operator learns that at once, and the key waits for longer.
  const mayCome = (): boolean =>
    hasMembersFor(request, deps) &&
    (request.participants !== undefined || deps.pool.discoveryError() === undefined);
  let plan: Plan<KeygenProposal>;
  try {
    plan = await planPatiently(() => planKey(request, taken, options, deps), mayCome, deps, signal);
  } catch (thrown) {
    const wish = gatheringWish(request, thrown, options, deps);
    if (wish === undefined) throw thrown;
    return services.gatherings.gather(wish, signal, async (timeoutMs, pool) => {
      const ready = planKey({ ...request, timeoutMs }, taken, options, { ...deps, pool });
      return runKeygen(ready, signal, services, registry);
    });
  }
  return runKeygen(plan, signal, services, registry);
}

/**
 * Sends the proposal to the parties and waits for the certificate.
 * @throws as {@link createKey}.
 */
export async function runKeygen(
  plan: Plan<KeygenProposal>,
  signal: AbortSignal,
  services: ProposerServices,
  registry: Pick<Sessions, 'policy' | 'nameTaken' | 'openKeygen'>,
): Promise<KeyId> {
  const { self } = services;
  const taken = (name: string): boolean => registry.nameTaken(name);
  const { proposal } = plan.sealed;
  const parties = proposal.parties.map(({ peerId }) => peerId);
  if (parties.includes(self)) checkKeygen(proposal, registry.policy, taken);
  const session = await registry.openKeygen(plan.sealed, plan.body);
  proposeToAll(session, plan.body, services);
  const outcome = await untilClientGoes(session, signal, services);
  if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
  return outcome.keyInfo.keyId;
}

/**
 * The end of a session that this node proposed for a client; it is cancelled when the client goes.
 * @throws INTERRUPTED then.
 */
export function untilClientGoes<E>(
  session: Proposed & { onEnd(callback: (end: E) => void): Cancel },
  signal: AbortSignal,
  services: Pick<Services, 'deps' | 'self'>,
): Promise<E> {
  const reason = 'its client went away';
  return waitForEnd(session, signal, () => {
    session.cancel(services.self, reason);
    sendCancel(session, reason, services);
  });
}

/** Sends the proposal to every other party. */
export function proposeToAll(
  session: Proposed,
  body: ProposeBody,
  services: ProposerServices,
): void {
  for (const peer of session.parties) {
    if (peer === services.self) continue;
    const frame = wire.propose(bodyFor(peer, body, undefined, services.deps));
    services.background('send a request', propose(session, peer, frame, services));
  }
}

/**
 * Time for a party to take a proposal. One that got another address is given up after 5 s, and
 * then connected anew.
 */
const PROPOSE_MS = 15_000;

/** Every party is needed: one refusal, or one that cannot be reached, ends the session. */
async function propose(
  session: Proposed,
  peer: PeerId,
  body: Uint8Array,
  services: Pick<Services, 'deps' | 'self'>,
): Promise<void> {
  const failed = await services.deps.direct.request(peer, TOPICS.propose, body, PROPOSE_MS).then(
    (answer) => wire.readAnswer(answer),
    (thrown: unknown) => toBzzzError(thrown),
  );
  if (failed === undefined || session.ended) return;
  const { proposal } = session.sealed;
  const { keyring } = services.deps;
  const name = 'name' in proposal ? proposal.name : keyring.byId(proposal.keyId)?.key.name;
  const reason: ErrorShape = new BzzzError(failed.code, `${peer} refused: ${failed.message}`, {
    ...proposalHint(failed, proposal.kind, name),
    details: { ...failed.details, party: peer },
  }).toShape();
  session.giveUp(reason);
  sendCancel(session, reason.message, services);
}

/** Sends the parties the end of a session, so that none waits for the deadline. */
export function sendCancel(
  session: Live,
  reason: string,
  { deps, self }: Pick<Services, 'deps' | 'self'>,
): void {
  const { direct, logger } = deps;
  const body = wire.cancel(session.sid, reason);
  for (const peer of session.parties) {
    if (peer === self) continue;
    direct.send(peer, TOPICS.cancel, body).catch((thrown: unknown) => {
      const { code } = toBzzzError(thrown);
      logger.debug({ sessionId: session.sid, peer, code }, 'a cancellation was not heard');
    });
  }
}
