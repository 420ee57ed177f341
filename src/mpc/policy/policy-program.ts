/**
 * The external policy program: a node's operator may have a program of their own decide on every
 * signing request before this node takes part. This file has the question that the program gets,
 * and the queue in front of it. src/system/policy-program.ts runs it.
 *
 * | gate                        | a question arrives            | a run ends                  |
 * | --------------------------- | ----------------------------- | --------------------------- |
 * | fewer than 4 runs           | run it                        |                             |
 * | 4 runs, fewer than 64 wait  | it waits                      | the oldest that waits runs  |
 * | 4 runs, 64 wait             | no: too many requests wait    |                             |
 * | one waited 2 s              | no: too many requests wait    |                             |
 *
 * Anything but a clear yes is a no: a program that hangs, is missing or crashes refuses.
 * @module
 */
import type { SessionId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Reading } from '../formats/types.ts';
import type { PolicyMode, SignedProposal, SignProposal } from '../types.ts';
import type { SigningRequest } from './request.ts';

/** What the program reads on its standard input, as one line of JSON. */
export interface PolicyQuestion {
  readonly v: 1;
  readonly sessionId: SessionId;
  readonly key: { readonly keyId: string; readonly name: string; readonly suite: string };
  readonly purpose: string;
  readonly requester: string;
  readonly policy: PolicyMode;
  /** Hex SHA-256. */
  readonly messageHash: string;
  /** Bytes. */
  readonly messageSize: number;
  /** Hex; null when it has more than 64 KiB. */
  readonly message: string | null;
  /** How this host reads the message. */
  readonly what: Reading;
  /** The requester's note, if there is one. Nothing verifies what it says. */
  readonly meta?: string;
}

/** Yes, or no with a reason of one line. */
export type PolicyVerdict = { readonly ok: true } | { readonly ok: false; readonly reason: string };

/** Asks for a verdict. A rejection counts as no. */
export type PolicyJudge = (question: PolicyQuestion) => Promise<PolicyVerdict>;

/** The question about one signing request. */
function policyQuestion(
  { sid, proposal }: SignedProposal<SignProposal>,
  { key, message, what, meta }: SigningRequest,
): PolicyQuestion {
  const { keyId, name, suite, policy } = key;
  const isShort = message instanceof Uint8Array && message.length <= LIMITS.policyMessageBytes;
  return {
    v: 1,
    sessionId: sid,
    key: { keyId, name, suite },
    purpose: proposal.purpose,
    requester: proposal.proposer,
    policy,
    messageHash: toHex(proposal.messageHash),
    messageSize: message.length,
    message: isShort ? toHex(message) : null,
    what: what(),
    ...(meta === undefined ? {} : { meta }),
  };
}

/**
 * Asks this node's policy program, if there is one.
 * @throws REFUSED_BY_POLICY with its reason.
 */
export async function checkProgram(
  judge: PolicyJudge | undefined,
  sealed: SignedProposal<SignProposal>,
  request: SigningRequest,
): Promise<void> {
  if (judge === undefined) return;
  const verdict = await judge(policyQuestion(sealed, request));
  if (verdict.ok) return;
  throw new BzzzError('REFUSED_BY_POLICY', `the policy program says no: ${verdict.reason}`, {
    details: { rule: 'program' },
  });
}

const RUNS = 4;
const WAITING = 64;
const WAIT_MS = 2_000;
const BUSY = { ok: false, reason: 'too many requests wait for the policy program' } as const;

/** Puts a bounded queue in front of a judge, logs its verdicts, and turns failures into a no. */
export function policyGate(
  judge: PolicyJudge,
  deps: { readonly clock: Clock; readonly logger: Logger },
): PolicyJudge {
  const { clock, logger } = deps;
  const slots = new Semaphore(RUNS, WAITING);
  const ask = async (question: PolicyQuestion): Promise<PolicyVerdict> => {
    const patience = new AbortController();
    const stop = clock.after(WAIT_MS, () => patience.abort());
    const entry = await slots.acquire(patience.signal);
    stop();
    if (entry !== 'acquired') return BUSY;
    try {
      return await judge(question);
    } catch (thrown) {
      return { ok: false, reason: toBzzzError(thrown).message };
    } finally {
      slots.release();
    }
  };
  return async (question) => {
    const startedAt = clock.now();
    const verdict = await ask(question);
    const { sessionId, requester, messageHash } = question;
    const { name } = question.key;
    const elapsedMs = Math.round(clock.now() - startedAt);
    const said = verdict.ok ? { ok: true } : { ok: false, reason: verdict.reason };
    logger.info(
      { sessionId, key: name, requester, messageHash, elapsedMs, ...said },
      'policy program',
    );
    return verdict;
  };
}
