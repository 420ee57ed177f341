/**
 * Publishes each effect of a session's state machine on the Node.js diagnostics channel
 * `bzzz.session.effect`, just before it is performed. Tracing tools use it, and so do tests that
 * kill the process at a chosen step. It does nothing without a subscriber.
 * @module
 */
import { channel } from 'node:diagnostics_channel';
import type { Proposal } from '../types.ts';

/** The message that subscribers receive. It never contains a secret. */
export interface TracedEffect {
  readonly kind: Proposal['kind'];
  readonly sid: string;
  readonly effect: string;
}

const EFFECTS = channel('bzzz.session.effect');

/** Publishes only the effect's type and, if it has one, its name. */
export function traceEffect(
  kind: TracedEffect['kind'],
  sid: string,
  effect: { readonly type: string; readonly name?: string },
): void {
  if (!EFFECTS.hasSubscribers) return;
  const name = effect.name === undefined ? effect.type : `${effect.type}:${effect.name}`;
  EFFECTS.publish({ kind, sid, effect: name } satisfies TracedEffect);
}
