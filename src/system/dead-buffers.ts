/**
 * Collects the buffers that sockets and Noise allocate for every message, which we cannot reuse or
 * free. They are outside of the heap, so a transfer rarely fills the young generation. V8 instead lets
 * 64 MB of them accumulate and then runs a full collection, which costs far more than a minor one.
 * @module
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const INTERVAL_BYTES = 4 * 1_048_576;
/** Smaller messages create enough other garbage to cause minor collections. */
const BULK_BYTES = 32_768;

let collect: NodeJS.GCFunction | undefined;
let pendingBytes = 0;

/** Call for each short-lived buffer of a transfer. */
export function noteDeadBuffer(bytes: number): void {
  if (bytes < BULK_BYTES) return;
  pendingBytes += bytes;
  if (pendingBytes < INTERVAL_BYTES) return;
  pendingBytes = 0;
  collect ??= exposedCollector();
  collect({ type: 'minor' });
}

const INTERVAL_NATIVE_BYTES = 32 * 1_048_576;
let nativeBytes = 0;

/** Call for native memory that V8 does not count, and that only a full collection frees. */
export function noteDeadNativeMemory(bytes: number): void {
  nativeBytes += bytes;
  if (nativeBytes < INTERVAL_NATIVE_BYTES) return;
  nativeBytes = 0;
  collect ??= exposedCollector();
  collect();
}

/** The flag adds `gc` to the contexts that are created while it is set. */
function exposedCollector(): NodeJS.GCFunction {
  setFlagsFromString('--expose-gc');
  const gc: NodeJS.GCFunction = runInNewContext('gc');
  setFlagsFromString('--no-expose-gc');
  return gc;
}
