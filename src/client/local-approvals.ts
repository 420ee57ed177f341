/**
 * The responses of the local server of `bzzz ui` about requests that need approval by users.
 * @module
 */

/**
 * The name of a `meta` element that only `bzzz ui` adds to the page. Its content is `login` if a
 * user is logged in, `tokens` with a token file, and otherwise `host`.
 */
export const SERVER_META = 'bzzz-ui';

export interface LocalRequest {
  readonly sessionId: string;
  readonly key: string;
  readonly keyId: string;
  /** The peer ID of the request's host. */
  readonly asker: string;
  /** The name of the user who made the request. */
  readonly user: string;
  readonly isDecryption: boolean;
  readonly meta?: string;
  readonly state: 'waiting' | 'approved' | 'denied' | 'cancelled' | 'expired';
  /** Whether the request waits for the user who is logged in. */
  readonly isMine: boolean;
  readonly needs: number;
  readonly decisions: readonly {
    readonly state: 'approved' | 'denied';
    readonly by: string;
    readonly reason?: string | undefined;
  }[];
  readonly since: string;
  readonly until: string;
}

export interface LocalRequests {
  /** The pending and recently ended requests that this user made or may approve, newest first. */
  readonly requests: readonly LocalRequest[];
  readonly hosts: readonly { readonly peerId: string; readonly name: string }[];
  /** The hosts that could not be asked. */
  readonly failures: readonly {
    readonly peerId: string | undefined;
    readonly name: string;
    readonly error: string;
  }[];
}

export interface LocalReview {
  /** The message format, such as `eth-tx`. */
  readonly form: string;
  readonly text: string;
  readonly details: readonly { readonly name: string; readonly values: readonly string[] }[];
  /** The message is too large, so the approver must supply a copy on the command line. */
  readonly needsFile: boolean;
}
