/**
 * Lets a command clean up before a signal such as SIGTERM terminates it.
 * @module
 */

export const FATAL_SIGNALS = ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM'] as const;

/**
 * On a fatal signal, calls `cleanUp` and then raises the signal again, so that the parent process
 * sees which signal ended this one.
 * @param isIgnored returns true for a signal that should neither run `cleanUp` nor end the process.
 * @returns a function that removes the handlers.
 */
export function beforeFatalSignal(
  cleanUp: () => void,
  isIgnored: (signal: NodeJS.Signals) => boolean,
): () => void {
  const remove = (): void => {
    for (const signal of FATAL_SIGNALS) process.off(signal, handle);
  };
  const handle = (signal: NodeJS.Signals): void => {
    if (isIgnored(signal)) return;
    try {
      cleanUp();
    } finally {
      // After a hangup, the cleanup may fail because the terminal is gone.
      remove();
      process.kill(process.pid, signal);
    }
  };
  for (const signal of FATAL_SIGNALS) process.on(signal, handle);
  return remove;
}
