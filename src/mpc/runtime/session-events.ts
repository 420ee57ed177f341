/**
 * Events that other nodes sent about sessions: they go to this node's event log, and a key that
 * they name and that is not known here is learned from their author. The news service calls this.
 * @module
 */
import type { KeyId, SessionId } from '../../base/brands.ts';
import { isReshare } from '../proposal.ts';
import type { OpenedEvent } from '../sessions/events.ts';
import type { Services } from './services.ts';

type Parts = Pick<Services, 'deps' | 'self' | 'certificates' | 'background'>;

/** An event of a session that is known here. */
export function onEvent({ event }: OpenedEvent, parts: Parts): void {
  const { deps, self, certificates, background } = parts;
  const { sid, author, kind, data } = event;
  if (kind !== 'note') deps.emit(`session.${kind}`, { sessionId: sid, author, ...data });
  if (data.culprits?.includes(self) === true) {
    deps.emit('party.reported', { sessionId: sid, by: author });
  }
  if (namesNewKey(sid, data.keyId, parts)) background('learn key', certificates.pull(author));
}

/**
 * An event of a session that is not known here. Only the key counts: the proposal comes from its
 * proposer alone, and a node that missed it would stay with the epoch before.
 */
export function onUnknownEvent({ event }: OpenedEvent, parts: Parts): void {
  const { deps, certificates, background } = parts;
  const { author, data } = event;
  if (data.keyId === undefined || deps.roster().standing(author) !== 'member') return;
  background('learn key', certificates.pull(author));
}

/** Whether the end of a session names a key, or an epoch of one, that is not known here. */
function namesNewKey(sid: SessionId, keyId: KeyId | undefined, { deps }: Parts): boolean {
  if (keyId === undefined) return false;
  const known = deps.keyring.byId(keyId);
  if (known === undefined) return true;
  const sealed = deps.sessions.get(sid)?.signed;
  if (sealed === undefined || !isReshare(sealed)) return false;
  return known.key.epoch <= sealed.proposal.keyEpoch;
}
