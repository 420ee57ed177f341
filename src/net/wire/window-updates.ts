/**
 * Makes yamux send fewer window updates. `host.ts` calls it once for the process.
 *
 * js-yamux 8.0.3 answers every data frame with a window update. A small message between two hosts
 * then costs four writes instead of two, and writes are most of the work of an idle node and of a
 * signature. The protocol lets the receiver choose the moment
 * (https://github.com/hashicorp/yamux/blob/master/spec.md, "Flow Control"). Go's implementation waits
 * until half of the window is used, and so does this one.
 * @module
 */
import { StreamState, YamuxStream } from '@libp2p/yamux/stream';
import { assert } from '../../base/errors.ts';

/** Private parts of a yamux stream. The version is pinned. */
interface Window {
  readonly state: StreamState;
  readonly recvWindow: number;
  readonly recvWindowCapacity: number;
}

type Prototype = { sendWindowUpdate(this: Window): void };

let isDone = false;

/** Has an effect once. @throws INTERNAL for another version of yamux. */
export function sendFewerWindowUpdates(): void {
  if (isDone) return;
  isDone = true;
  const prototype = YamuxStream.prototype as unknown as Prototype;
  const original = prototype.sendWindowUpdate;
  assert(typeof original === 'function', 'the stream muxer sends no window updates');
  prototype.sendWindowUpdate = function (): void {
    const { state, recvWindow, recvWindowCapacity } = this;
    // The first update of a stream also acknowledges it, so it is always sent.
    const isOpen = state === StreamState.Established;
    if (isOpen && recvWindowCapacity > recvWindow / 2) return;
    original.call(this);
  };
}
