/**
 * Everything that `Context` needs for a login or for failover. It is loaded on first use, because
 * TLS is slow to load and most commands use the local socket.
 * @module
 */
export { readSavedLogin } from '../../auth/credentials/saved-login.ts';
export { confirmedNames, confirmedPeerId, confirmedRoster } from '../../client/confirmed-roster.ts';
export { learnedNameWarnings } from '../../client/known-hosts.ts';
export { loginFromTokens } from '../../client/node/login-file.ts';
export { bestEffortRead } from '../../client/quorum-read.ts';
export { loginFailover, tokenFailover, updateHosts } from './failover.ts';

/** Loads the code that an agent needs hours later, when an upgrade may have deleted its files. */
export const preloadRenewal = (credential: string): Promise<unknown> =>
  Promise.all([
    import('../../access/ssh-signature.ts'),
    import('../../access/statements.ts'),
    import('../../client/node/evidence.ts'),
    import('../../client/checks/checks.ts'),
    credential === 'ssh' && import('../../auth/credentials/ssh-keys.ts'),
    credential === 'command' && import('../../auth/credentials/id-token.ts'),
  ]);
