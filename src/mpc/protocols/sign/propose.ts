/**
 * Opens a signing session for a group of this host's requests, and tells the queue
 * (request-queue.ts) which requests can form a group.
 * @module
 */
import type { Cancel } from '../../../base/ports.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { isHolder } from '../../keys/key-entry.ts';
import { readReturnedShare } from '../../keys/returned-share.ts';
import { checkCommon } from '../../policy/policy.ts';
import { checkProgram, programScope } from '../../policy/policy-program.ts';
import { contentBytes } from '../../runtime/wire.ts';
import { claimOf } from '../../sessions/origin.ts';
import type { SignContext } from './context.ts';
import { expectedRoundTripMs } from './machine-deps.ts';
import { type CheckedRequest, type Group, planSignature, takesLists } from './plan-signature.ts';
import type { QueueDeps } from './request-queue.ts';
import type { SigningSession } from './session.ts';
import type { SessionItem } from './session-item.ts';
import type { RunningItem, SigningSessions } from './sessions.ts';

/**
 * If a session takes longer than this and is slow for its key, the DHT is searched for existing
 * results.
 */
const SEARCH_DELAY_MS = 300;

/** The minimum and maximum time for which a session counts as computing. */
const PATIENCE_MS = [10, 250] as const;
/** That time is this multiple of the key's median latency, less the round trip. */
const PATIENCE_FACTOR = 3;

export function groupingOf(
  context: SignContext,
  sessions: SigningSessions,
): QueueDeps<RunningItem> {
  const { deps, latency, self } = context;
  return {
    clock: deps.clock,
    nextTurn: deps.nextTurn,
    // A download, a delegate's share and a CA's clearance each serve one request. The policy program
    // is told the session's id, and must decide before any message is sent.
    isAlone: ({ key, message, share, clearance, spend }) =>
      !(message instanceof Uint8Array) ||
      share !== undefined ||
      clearance !== undefined ||
      (deps.policyProgram !== undefined && spend === undefined) ||
      !takesLists(key, deps),
    mayJoin: (first, other) =>
      deps.policyProgram === undefined || programScope(first) === programScope(other),
    patienceMs(key) {
      const workMs = latency.recentMedianMs(key.keyId) - expectedRoundTripMs(context, key, self);
      return Math.min(PATIENCE_MS[1], Math.max(PATIENCE_MS[0], PATIENCE_FACTOR * workMs));
    },
    open: (group, onItemEnd) => propose(group, onItemEnd, sessions, context),
  };
}

/** @throws the errors of `checkCommon`, `checkProgram`, `ownShare` and `SigningSessions.open`. */
async function propose(
  group: Group,
  onItemEnd: () => void,
  sessions: SigningSessions,
  context: SignContext,
): Promise<readonly RunningItem[]> {
  const { deps, options, registry } = context;
  const [{ request: first }] = group;
  const { signed, body, origins } = planSignature(group, options, deps);
  checkCommon(signed.proposal, registry.policy, contentBytes(body));
  await checkProgram(deps.policyProgram, signed, first);
  const share = await ownShare(first, context);
  const items = group.map(({ request }, i) => ({
    content: { ...request, origin: origins[i] },
    client: claimOf(request.requestedBy, request.operationId),
    verdict: { evidence: request.evidence },
  }));
  const session = await sessions
    .open({ signed, key: first.key, items, ...(share && { share }) }, body, [])
    .catch((thrown: unknown) => {
      share?.signingShare.wipe();
      throw thrown;
    });
  session.replicateProposal();
  session.probe();
  if (first.distribution)
    session.onEnd(first.distribution.onHolderReady(() => session.replicateProposal()));
  if (!first.fresh) session.onEnd(searchLater(session, session.items, context));
  for (const item of session.items) item.onEnd(onItemEnd);
  return session.items.map((item) => ({ session, item }));
}

/**
 * Opens this host's share, if it has one.
 * @throws the errors of `readReturnedShare` and `Clearance.record`.
 */
async function ownShare(
  { key, share, clearance }: CheckedRequest,
  { deps, self, shares }: SignContext,
): Promise<KeyShare | undefined> {
  const holds = isHolder(key, self);
  if (clearance && holds) await clearance.record();
  if (share !== undefined) return readReturnedShare(share, key, self, deps.suites);
  return holds ? shares.open(key) : undefined;
}

/** If items are slow, searches the DHT for signatures that were made while this host was offline. */
export function searchLater(
  session: SigningSession,
  items: readonly SessionItem[],
  { results, deps, latency, background }: SignContext,
): Cancel {
  const search = async ({ content }: SessionItem): Promise<void> => {
    const found = await results.find(content, 'anywhere');
    if (found !== undefined) session.offer([found.envelope]);
  };
  return deps.clock.after(latency.slowAfterMs(session.key.keyId, SEARCH_DELAY_MS), () => {
    for (const item of items)
      if (item.isOpen) background('look up an existing signature', search(item));
  });
}
