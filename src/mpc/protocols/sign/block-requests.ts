/**
 * Receives a message above 1 MiB on a holder (a host that has a share of the key). Before it starts
 * a signing session, the requester sends the list of the message's blocks, and polls until the
 * holder has downloaded them. The holder deletes the message if the polling stops and no session
 * uses the message.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { checkMember, checkRequester } from '../../policy/policy.ts';
import { ensureKey, ownParticipant } from '../../runtime/admit.ts';
import { admitUser, checkUser } from '../../runtime/users.ts';
import { TOPICS, wire } from '../../runtime/wire.ts';
import type { KeyInfo } from '../../types.ts';
import { checkMaySign } from './admit.ts';
import type { SignContext } from './context.ts';
import type { Progress } from './large-messages.ts';
import { checkLength, sourcesOf } from './large-messages.ts';

export function serveBlockRequests(context: SignContext): void {
  context.deps.direct.handle(TOPICS.pieces, async (from, bytes) => {
    try {
      return wire.progress(await poll(from, bytes, context));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      const { code, message } = error;
      context.deps.log.info({ from, code }, `rejected large message: ${message}`);
      return wire.progress({ have: 0, isHere: false }, error.toShape());
    }
  });
}

/**
 * Starts or continues the download, and returns its progress.
 * @throws the refusal.
 */
async function poll(from: PeerId, bytes: Uint8Array, context: SignContext): Promise<Progress> {
  const { keyId, list, isOver, by, evidence: encoded } = wire.readBlocksRequest(bytes);
  try {
    const key = await allowedKey(from, keyId, context);
    if (isOver) {
      context.large.release(list);
      return { have: 0, isHere: false };
    }
    checkLength(key, list);
    const evidence = await admitUser(key, by, encoded, context.deps);
    checkUser({ key, via: from, by, evidence, operation: { action: 'sign' } }, context.deps);
    return context.large.poll(list, key, sourcesOf([from], key, context.self));
  } catch (thrown) {
    context.large.release(list);
    throw thrown;
  }
}

/**
 * Returns the key.
 * @throws unless this host is one of its holders and `from` may request signatures with it.
 */
async function allowedKey(from: PeerId, keyId: KeyId, context: SignContext): Promise<KeyInfo> {
  const { deps, self } = context;
  checkMember(from, deps.roster());
  const entry = await ensureKey(from, { keyId, keyEpoch: 0 }, context);
  checkMaySign(entry, context);
  ownParticipant(self, entry.key.parties);
  checkRequester(entry.key, from);
  return entry.key;
}
