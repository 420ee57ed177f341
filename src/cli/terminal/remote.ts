/**
 * Everything that `Context` needs for a login or for failover. It is loaded on first use, because
 * TLS is slow to load and most commands use the local socket.
 * @module
 */
export { readSavedLogin } from '../../auth/credentials/saved-login.ts';
export { loginFromTokens } from '../../client/node/login-file.ts';
export { LoginFailover, TokenFailover } from './failover.ts';
