/**
 * Tracks the authenticated sender of the current request in an AsyncLocalStorage. The logger and
 * the audit recorder use it to apply per-sender limits without help from their callers.
 * @module
 */
import { AsyncLocalStorage } from 'node:async_hooks';

/** The daemon's own user, connected to the owner's control socket. */
export const OWNER = 'owner';

const context = new AsyncLocalStorage<{ sender: string | undefined }>();

/** A peer id, `owner`, `group`, `token NAME` and so on. Undefined for the daemon's own work. */
export const currentSender = (): string | undefined => context.getStore()?.sender;

/**
 * Runs `work` on behalf of `sender`, until it returns or its promise settles. After that, any
 * timers and loops that it started count as the daemon's own work. They thus neither inherit the
 * owner's exemption nor share an allowance that a peer can use up.
 */
export function runAs<T>(sender: string, work: () => T): T {
  const store: { sender: string | undefined } = { sender };
  const end = (): void => {
    store.sender = undefined;
  };
  let result: T | undefined;
  try {
    result = context.run(store, work);
    return result instanceof Promise ? (result.finally(end) as T) : result;
  } finally {
    if (!(result instanceof Promise)) end();
  }
}
