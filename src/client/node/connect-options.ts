/**
 * The options of the client for Node.
 * @module
 */
import type { ConnectorOptions } from '../types.ts';
import type { TokenWarning } from './token-warnings.ts';

export interface ConnectOptions extends ConnectorOptions {
  /**
   * Socket paths, `unix:PATH`, or `http://` and `https://` URLs. A login takes host names and URLs.
   * Tokens always use TLS.
   * @default all hosts of the tokens or the login, or else this host's daemon
   */
  readonly endpoints?: readonly string[] | undefined;
  /**
   * Tokens from `bzzz token create`, each of which grants access to the host that issued it, or the
   * text of one login file. It is an error if the option is present but empty or undefined.
   */
  readonly tokens?: readonly string[] | undefined;
  /**
   * Whether to use the login that `bzzz login` saved. The command line passes an open login instead.
   * @default true if there is one, unless the options have tokens, a socket or a URL, or this user
   * owns a daemon. An owner also gets the saved login by listing only host names in `endpoints`.
   */
  readonly login?: boolean | { readonly id: string } | undefined;
  /** Makes `call` fail over between the hosts of the tokens as it does with a login. */
  readonly anyHost?: boolean | undefined;
  /**
   * With a login, two witnesses must confirm a key. For `sign` and `decrypt`, an earlier confirmation
   * suffices while they are unavailable. With this option, it suffices only in an outage, and not if
   * they refuse the request or have been removed. @default false
   */
  readonly requireQuorum?: boolean | undefined;
  /**
   * Called for an unconfirmed response or a risky new key.
   * @default process.emitWarning, once per text
   */
  readonly onWarning?: ((text: string) => void) | undefined;
  /** The directory for queued writes. @default `$XDG_STATE_HOME/bzzz/outbox` */
  readonly outbox?: string | undefined;
  /**
   * Called once a day for each token that expires soon or was rotated, and for a user who expires
   * within 14 days.
   */
  readonly onTokenWarning?: ((warning: TokenWarning) => void) | undefined;
}
