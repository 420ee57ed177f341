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
  /** The peer ID of the request's host. */
  readonly asker: string;
  readonly requestedBy: string;
  readonly isDecryption: boolean;
  readonly meta?: string;
  readonly needs: number;
  readonly since: string;
  readonly until: string;
}

export interface LocalRequests {
  /** The requests that wait for this user, newest first. */
  readonly requests: readonly LocalRequest[];
  readonly hosts: readonly { readonly peerId: string; readonly name: string }[];
  /** The hosts that could not be asked, each with its error. */
  readonly failures: readonly string[];
}

export interface LocalReview {
  readonly text: string;
  readonly details: readonly { readonly name: string; readonly values: readonly string[] }[];
  /** The message is too large, so the approver must supply a copy on the command line. */
  readonly needsFile: boolean;
}
