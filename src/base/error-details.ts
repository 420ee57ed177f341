/**
 * The machine-readable details of errors. They are part of the API, so a field is never renamed, and
 * never contains a secret. The type lists all fields, so that a misspelled one does not compile.
 *
 * The details of a received error are not validated. Compare a value before relying on it.
 * @module
 */

/** The fields that decide whether a client retries, and how the command line explains an error. */
type ClientDetails = {
  /** False if no daemon can have received the request, so that any request may be repeated. */
  readonly sent?: boolean;
  /** True if the client timed out, because no host responded. Some errors list silent peers here. */
  readonly silent?: boolean | readonly string[];
  /** True if the call ended in the client's own queue. */
  readonly queued?: boolean;
  /** The request was refused only because it was part of a batch. */
  readonly alone?: boolean;
  /** The request was refused only because it would have had to wait for approvers. */
  readonly needsApproval?: boolean;
  /** False if this attempt of a write was refused before anything was stored. */
  readonly stored?: false;
  /** The number of versions that conflict with the latest one. */
  readonly conflicts?: number;
  /** The host that reported a deletion may lack a later version. */
  readonly stale?: boolean;
  /** The version exists, but no member has its content. */
  readonly lost?: boolean;
  /** The version was dropped from the history. */
  readonly dropped?: boolean;
  /** The host lacks a version that the client has seen. */
  readonly lagging?: boolean;
  /** An address of the host refused the connection, so the network works. */
  readonly connectionRefused?: boolean;
  /** The daemon is starting. */
  readonly starting?: boolean;
  /** The client package found no login, token or daemon. */
  readonly loginMissing?: boolean;
  /** The HTTP status of an error response that was not in the daemon's format. */
  readonly httpStatus?: number;
  /** The route as the message quotes it. The command line replaces it with the command. */
  readonly route?: string;
  /** The path of a request for which the daemon has no route. */
  readonly unknownRoute?: string;
  /** The scope or permission that the caller lacks. */
  readonly scope?: string;
  readonly byToken?: boolean;
  /** Why the host's access list keeps it from serving the user. */
  readonly access?: string;
  /** The agent name of a host that may not write to the address. */
  readonly own?: string;
  /** The rule of the key's policy that refused the request. */
  readonly rule?: string;
  /** The approvals and denials so far. */
  readonly decisions?: readonly { readonly state: string }[] | undefined;
  /** The holders that have not responded or approved. */
  readonly waitingFor?: readonly string[];
  /** How long to wait before a retry. */
  readonly waitMs?: number;
  /** The rate of a transfer that was too slow. */
  readonly bytesPerSecond?: number | undefined;
};

type OtherField =
  | 'ack'
  | 'addresses'
  | 'agent'
  | 'allowed'
  | 'asked'
  | 'at'
  | 'by'
  | 'byRole'
  | 'bytes'
  | 'certain'
  | 'certificates'
  | 'cluster'
  | 'clusterId'
  | 'column'
  | 'configured'
  | 'confirmed'
  | 'createdAt'
  | 'crime'
  | 'culprit'
  | 'culprits'
  | 'denied'
  | 'disputed'
  | 'dropped'
  | 'endpoint'
  | 'epoch'
  | 'expiredAt'
  | 'expires'
  | 'failed'
  | 'field'
  | 'first'
  | 'found'
  | 'given'
  | 'group'
  | 'hash'
  | 'have'
  | 'head'
  | 'held'
  | 'highest'
  | 'holders'
  | 'id'
  | 'isGivenUp'
  | 'key'
  | 'keyId'
  | 'keyIds'
  | 'keys'
  | 'kind'
  | 'lacking'
  | 'last'
  | 'limit'
  | 'line'
  | 'login'
  | 'messageHash'
  | 'missing'
  | 'most'
  | 'need'
  | 'newest'
  | 'noPermission'
  | 'notDenied'
  | 'offered'
  | 'open'
  | 'other'
  | 'ours'
  | 'part'
  | 'party'
  | 'passedOver'
  | 'path'
  | 'pending'
  | 'phase'
  | 'pid'
  | 'piece'
  | 'pin'
  | 'pinnedKeyId'
  | 'position'
  | 'prev'
  | 'problems'
  | 'purged'
  | 'quorum'
  | 'quota'
  | 'readers'
  | 'reason'
  | 'recorded'
  | 'refusal'
  | 'refusals'
  | 'refused'
  | 'remaining'
  | 'request'
  | 'required'
  | 'review'
  | 'revoked'
  | 'roster'
  | 'sessionId'
  | 'shares'
  | 'siblings'
  | 'size'
  | 'socket'
  | 'subject'
  | 'suspended'
  | 'term'
  | 'theirs'
  | 'time'
  | 'tooLate'
  | 'trouble'
  | 'unanswered'
  | 'unconfirmed'
  | 'undecided'
  | 'unverifiedHolders'
  | 'users'
  | 'version'
  | 'violation'
  | 'voters'
  | 'waiting'
  | 'waitingBytes'
  | 'wants'
  | 'warnings'
  | 'writer';

export type ErrorDetails = ClientDetails & { readonly [Field in OtherField]?: unknown };
