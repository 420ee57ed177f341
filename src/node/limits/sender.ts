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

/** Runs `work`, and everything that it starts, on behalf of `sender`. */
export const runAs = <T>(sender: string, work: () => T): T => context.run({ sender }, work);

/**
 * Runs a request of the owner, who is exempt from allowances. The exemption ends with the request,
 * so that a background loop which the request happened to start does not inherit it.
 */
export async function runAsOwner<T>(work: () => Promise<T>): Promise<T> {
  const store: { sender: string | undefined } = { sender: OWNER };
  try {
    return await context.run(store, work);
  } finally {
    store.sender = undefined;
  }
}
