/**
 * The authenticated sender of the request that is being handled. The context follows promises and
 * timers, so the logger and the audit recorder can charge the sender without help from call sites.
 * @module
 */
import { AsyncLocalStorage } from 'node:async_hooks';

/** The user of the daemon, on the owner's control socket. */
export const OWNER = 'owner';

const context = new AsyncLocalStorage<{ sender: string | undefined }>();

/** A peer id, `owner`, `group`, `token NAME` and so on. Undefined for the daemon's own work. */
export const currentSender = (): string | undefined => context.getStore()?.sender;

/**
 * Runs `work` on behalf of `sender`, until it returns or its promise settles. Timers and loops that
 * it happened to start are the daemon's own work after that: they neither inherit the owner's
 * exemption, nor share an allowance that a peer can use up.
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
