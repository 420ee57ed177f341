/**
 * Publishes every outgoing message and request, before encryption, on the Node.js diagnostics
 * channel `bzzz.direct.frame`. Tracing tools subscribe to it, as do tests that check what leaves a
 * node. It costs nothing without a subscriber.
 * @module
 */
import { channel } from 'node:diagnostics_channel';
import type { PeerId } from '../../base/brands.ts';

/** The published event. `body` may contain data that a user submitted for signing. */
export interface TracedFrame {
  readonly to: PeerId;
  readonly topic: string;
  readonly body: Uint8Array;
}

const FRAMES = channel('bzzz.direct.frame');

/** Called once per message. Retransmissions are not traced. */
export function traceFrame(to: PeerId, topic: string, body: Uint8Array): void {
  if (FRAMES.hasSubscribers) FRAMES.publish({ to, topic, body } satisfies TracedFrame);
}
