/**
 * The extra steps of a signing request whose message is above 1 MiB: writing the client's upload to
 * temporary storage, and distributing it to the key's holders (the hosts that have its shares).
 * Both functions pass smaller messages straight through.
 * @module
 */
import { millis } from '../../../base/brands.ts';
import type { SignRequest } from '../../api/requests.ts';
import { type KeyRequest, reportedUser } from '../../policy/guard.ts';
import { checkLarge, checkRequester } from '../../policy/policy.ts';
import { checkUnapproved, checkUser, type GuardedCall } from '../../runtime/users.ts';
import type { SignContext } from './context.ts';
import { PayloadDistribution } from './payload-distribution.ts';
import type { CheckedRequest } from './plan-signature.ts';
import { keyRequestOf } from './plan-signature.ts';

/** A signing request. A message above 1 MiB is given as a stream. */
export interface SignCall extends Omit<SignRequest, 'message' | 'evidence'>, GuardedCall {
  readonly message: SignRequest['message'] | AsyncIterable<Uint8Array>;
  /** For a managed CA's own services. No client may set it. */
  readonly claim?: Uint8Array | undefined;
}

/**
 * Stores a streamed message on disk and keeps it until `work` has finished.
 * @throws REFUSED_BY_POLICY before reading anything, if the key does not allow the requester or
 * large messages; the errors of the stream and of `LargeMessages.receive`.
 */
export async function withMessage<T>(
  request: Omit<SignCall, 'evidence'>,
  caller: Omit<KeyRequest, 'operation'>,
  { large, self, deps }: SignContext,
  work: (request: SignRequest) => Promise<T>,
): Promise<T> {
  const { message } = request;
  if (!(Symbol.asyncIterator in message)) return work({ ...request, message });
  const { key } = caller;
  checkRequester(key, self);
  checkLarge(key);
  checkUnapproved({ ...caller, operation: { action: 'sign' } }, deps);
  const received = await large.receive(message, key);
  const leave = large.use(received);
  try {
    return await work({ ...request, message: received });
  } finally {
    leave(true);
  }
}

/**
 * Distributes a large message to the holders, and runs `work` once enough holders have the message.
 * Skips the distribution if the request already has a signature.
 * @param work receives the request with a new deadline, so that the transfer does not count toward
 * the timeout.
 * @throws the errors of `PayloadDistribution.start` and of `work`.
 */
export async function withDistribution<T>(
  request: CheckedRequest,
  signal: AbortSignal,
  context: SignContext,
  work: (request: CheckedRequest) => Promise<T>,
): Promise<T> {
  const { key, message, fresh, timeoutMs } = request;
  const { results, large, deps } = context;
  if (message instanceof Uint8Array) return work(request);
  checkUser(keyRequestOf(request, context), deps);
  if (!fresh && (await results.find(request, 'anywhere')) !== undefined) return work(request);
  const { requestedBy: by = '', evidence } = request;
  const user = { ...(reportedUser(by) && { by }), ...(evidence && { evidence: evidence.encoded }) };
  const distribution = new PayloadDistribution(key, large.listFor(message, key), user, context);
  const over = new AbortController();
  try {
    await distribution.start(AbortSignal.any([signal, over.signal]));
    return await work({ ...request, distribution, until: millis(deps.clock.now() + timeoutMs) });
  } finally {
    over.abort();
  }
}
