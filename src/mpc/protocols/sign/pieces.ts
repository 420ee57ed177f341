/**
 * Answers hosts that ask this one to get a message above 1 MiB, before they ask for its signature.
 * They ask again until it is here; when they no longer do, it is dropped.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { checkMember, checkRequester } from '../../policy/policy.ts';
import { learnedKey, seatOf } from '../../runtime/admit.ts';
import { TOPICS, wire } from '../../runtime/wire.ts';
import type { KeyInfo } from '../../types.ts';
import { checkMaySign } from './admit.ts';
import type { SignContext } from './context.ts';
import type { Progress } from './large-messages.ts';
import { checkLength, sourcesOf } from './large-messages.ts';

/** Answers from now on. */
export function servePieces(services: SignContext): void {
  services.deps.direct.handle(TOPICS.pieces, async (from, bytes) => {
    try {
      return wire.progress(await look(from, bytes, services));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      const { code, message } = error;
      services.deps.logger.info({ from, code }, `refused a large message: ${message}`);
      return wire.progress({ have: 0, isHere: false }, error.toShape());
    }
  });
}

/** @throws the refusal. */
async function look(from: PeerId, bytes: Uint8Array, services: SignContext): Promise<Progress> {
  const { keyId, list, isOver } = wire.readPieces(bytes);
  try {
    const key = await allowedKey(from, keyId, services);
    if (isOver) {
      services.large.leave(list);
      return { have: 0, isHere: false };
    }
    checkLength(key, list);
    return services.large.look(list, key, sourcesOf([from], key, services.self));
  } catch (thrown) {
    services.large.leave(list);
    throw thrown;
  }
}

/** @throws unless this host holds a share of the key, and `from` may ask for its signatures. */
async function allowedKey(from: PeerId, keyId: KeyId, services: SignContext): Promise<KeyInfo> {
  const { deps, self } = services;
  checkMember(from, deps.roster());
  const entry = await learnedKey(from, { keyId, keyEpoch: 0 }, services);
  checkMaySign(entry, services);
  seatOf(self, entry.key.parties);
  checkRequester(entry.key, from);
  return entry.key;
}
