/**
 * The hook for an external policy program. An operator can configure a program that must approve
 * every signature and decryption before this host takes part. This file defines the program's input and
 * limits its concurrency. src/system/policy-program.ts runs it.
 *
 * At most 4 instances run at once, and up to 64 further requests wait in FIFO order. A request is
 * denied if the queue is full or if it has waited 2 s.
 *
 * The hook fails closed: a program that hangs, crashes or is missing denies the request. A key can
 * require a program, so that a holder on which none is configured refuses too.
 * @module
 */
import type { PeerId, RequestId, SessionId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { EcdsaHash, RequestSummary } from '../../formats/types.ts';
import { refusalHint } from '../request-errors.ts';
import { optionFields } from '../signing-options.ts';
import type { KeyInfo, PolicyMode, SignedProposal, SignProposal } from '../types.ts';
import type { SigningRequest } from './request.ts';

/** The JSON line that the program reads from stdin. The field names are a public interface. */
export interface PolicyInput {
  readonly v: 1;
  /** For a decryption, this and `messageHash` are the request id. */
  readonly sessionId: SessionId | RequestId;
  readonly key: { readonly keyId: string; readonly name: string; readonly suite: string };
  readonly purpose: string;
  readonly requester: string;
  readonly policy: PolicyMode;
  /** SHA-256 in hex. */
  readonly messageHash: string;
  /** In bytes. */
  readonly messageSize: number;
  /** In hex, or null if the message is larger than 64 KiB. */
  readonly message: string | null;
  /** ECDSA keys only: the hash that turns the message into the signed digest. */
  readonly hash?: EcdsaHash;
  /** The derivation path. For the key itself, it is `m` with ECDSA and otherwise absent. */
  readonly path?: string;
  /** The message as this host parsed it. */
  readonly what: RequestSummary;
  /** The free-text note that came with the request, if any. It is not verified. */
  readonly meta?: string;
}

/** The program's decision. A denial has a one-line reason. */
export type PolicyDecision =
  { readonly ok: true } | { readonly ok: false; readonly reason: string };

/** Decides on one request. A rejected promise counts as a denial. */
export type PolicyHook = (input: PolicyInput) => Promise<PolicyDecision>;

function policyInput(
  { sid, proposal }: SignedProposal<SignProposal>,
  { key, message, messageHash, options, parsed, meta }: SigningRequest,
): PolicyInput {
  const { keyId, name, suite, policy } = key;
  const what = parsed();
  const isShort = message instanceof Uint8Array && message.length <= LIMITS.policyMessageBytes;
  return {
    v: 1,
    sessionId: sid,
    key: { keyId, name, suite },
    purpose: proposal.purpose,
    requester: proposal.proposer,
    policy,
    messageHash: toHex(messageHash),
    messageSize: message.length,
    message: isShort ? toHex(message) : null,
    ...optionFields(options),
    what,
    ...(meta === undefined ? {} : { meta }),
  };
}

/**
 * A requester without a share needs no program, because it has no say in the result.
 * @throws REFUSED_BY_POLICY if the key requires a program, and this holder has none.
 */
export function checkHasProgram(
  { name, limits, parties }: KeyInfo,
  host: { readonly policyProgram?: PolicyHook; readonly signer: { readonly peerId: PeerId } },
): void {
  if (!limits?.policyProgram || host.policyProgram !== undefined) return;
  if (!parties.some(({ peerId }) => peerId === host.signer.peerId)) return;
  const message = `key ${name} requires a policy program, but this host has none`;
  throw new BzzzError('REFUSED_BY_POLICY', message, {
    ...refusalHint('no-program', name),
    details: { rule: 'no-program' },
  });
}

/** Equal for the items of a session that one run decides: the inputs of a PSBT at one path. */
export const programScope = ({ spend, options, meta, requestId }: SigningRequest): string =>
  spend ? `${toHex(spend.hash)} ${options.path} ${meta}` : requestId;

/** Calls {@link runProgram} for a signing request. */
export const checkProgram = (
  hook: PolicyHook | undefined,
  signed: SignedProposal<SignProposal>,
  request: SigningRequest,
): Promise<void> => runProgram(hook, () => policyInput(signed, request));

/**
 * Runs this host's policy program, if one is configured.
 * @throws REFUSED_BY_POLICY with the program's reason.
 */
export async function runProgram(
  hook: PolicyHook | undefined,
  input: () => PolicyInput,
): Promise<void> {
  if (hook === undefined) return;
  const decision = await hook(input());
  if (decision.ok) return;
  throw new BzzzError('REFUSED_BY_POLICY', `denied by the policy program: ${decision.reason}`, {
    details: { rule: 'program' },
  });
}

export const MAX_RUNNING = 4;
const MAX_WAITING = 64;
const MAX_WAIT_MS = 2_000;
const BUSY = { ok: false, reason: 'too many requests are queued' } as const;

/** Wraps a program with a bounded queue, logs its decisions, and turns failures into denials. */
export function policyGate(
  hook: PolicyHook,
  deps: { readonly clock: Clock; readonly log: Logger },
): PolicyHook {
  const { clock, log } = deps;
  const semaphore = new Semaphore(MAX_RUNNING, MAX_WAITING);
  const decide = async (input: PolicyInput): Promise<PolicyDecision> => {
    const timeout = new AbortController();
    const stop = clock.after(MAX_WAIT_MS, () => timeout.abort());
    const entry = await semaphore.acquire(timeout.signal);
    stop();
    if (entry !== 'acquired') return BUSY;
    try {
      return await hook(input);
    } catch (thrown) {
      return { ok: false, reason: toBzzzError(thrown).message };
    } finally {
      semaphore.release();
    }
  };
  return async (input) => {
    const startedAt = clock.now();
    const decision = await decide(input);
    const { sessionId, requester, messageHash } = input;
    const { name } = input.key;
    const elapsedMs = Math.round(clock.now() - startedAt);
    const outcome = decision.ok ? { ok: true } : { ok: false, reason: decision.reason };
    log.info(
      { sessionId, key: name, requester, messageHash, elapsedMs, ...outcome },
      'policy program finished',
    );
    return decision;
  };
}
