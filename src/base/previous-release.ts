/**
 * Everything that exists only for a rolling upgrade from the previous release, 0.7: for its peers,
 * its daemons and its clients. Each export says what that release does, and is used where the code
 * allows for it.
 *
 * When the next version starts, delete the exports. The compiler then finds the code that depends
 * on them (scripts/release/README.md).
 * @module
 */
import { BzzzError, toBzzzError } from './errors.ts';

/** Whether a peer is older than the previous release. Raise this limit instead of deleting it. */
export const isUnsupportedVersion = (version: string): boolean =>
  /^0\.[1-6]\.\d{1,4}$/.test(version);

/** Marks a field of a message that a host of 0.7 omits. */
export const omittedByPreviousRelease = <T>(schema: { exactOptional(): T }): T =>
  schema.exactOptional();

/** Marks a field of a message that only a host of 0.7 reads, and that it requires. */
export const readByPreviousRelease = <T>(schema: T): T => schema;

/**
 * A holder of 0.7 issues few nonce pairs at once, and reads only signing proposals of version 1. With
 * `takesLists` go mpc/protocols/sign/legacy.ts and what only it uses: `SingleItemFields`, and the
 * envelopes in mpc/sessions/meta.ts and origin.ts. Stored sessions still need the schema.
 */
export const SINGLE_ITEM_HOLDERS = { lackedTag: 'groups/1', batchPairs: 32 } as const;

/**
 * A holder of 0.7 refuses every request under a rule with one of these formats or limits. It accepts an
 * access list that has such a rule, and then refuses everything that the user asks of that key. No host
 * of 0.7 can read a key that requires a policy program. mpc/policy/spending-support.ts goes with this.
 */
export const WITHOUT_SPENDING = {
  release: '0.7',
  lackedTag: 'spending/1',
  formats: ['sol-tx', 'btc-tx'],
  limits: ['total', 'token-total', 'approvals'],
} as const;

/** A host of 0.7 requires this field in an announcement, but does not read it. */
export const ANNOUNCED_CONFIG_HASH = { configHash: '' } as const;

/** Whether one voter of 0.7 can remove a host, as it can until the cluster is hardened. */
export const mayRemoveAlone = (view: { readonly hardenedAt?: number | undefined }): boolean =>
  view.hardenedAt === undefined;

/** Features that every peer has. A host of 0.7 uses them only with peers that announce the tag. */
export const BASELINE_TAGS = ['handover/1', 'paths/1', 'transfer/1'] as const;

/** The command of 0.7 reports a purge as incomplete unless the response has this empty list. */
export const PURGE_FIELDS = { old: [] } as const;

/** A client of 0.7 accepts a host's word on a key's origin only if `whoami` has this field. */
export const HARDENED_WHOAMI_FIELDS = { checksOrigin: true } as const;

/** A host of 0.7 rejects a receipt without this field. It means that there is no host backup. */
export const RECEIPT_WITHOUT_BACKUP = { backup: null } as const;

/** `bzzz key show` and the web UI of 0.7 fail without `redundancy.backups` in a key. */
export const BACKUP_STATES = ['current', 'none'] as const;
export const backupsOfKey = (isInSnapshot: boolean) =>
  ({ state: isInSnapshot ? 'current' : 'none', needed: [] }) as const;

type Fields = Readonly<Record<string, unknown>>;

/** A client of 0.7 sends this with a new CA, and assumes another encoding if a CA's view lacks it. */
export const CONSTRAINT_ENCODING = { constraintEncoding: 'standard' } as const;

/** A host of 0.7 proposes a root with legacy name constraints if a login omits that field. */
export const PROPOSES_LEGACY_ROOTS: boolean = true;

/** The command of 0.7 revokes an ordinary key's certificates in a list in the file store. */
export const UPDATES_LIST_COPY: boolean = true;

/**
 * A daemon of 0.7 neither guards a new key nor constrains a new CA unless it is told to. A request
 * can fail over to any host, so it names these defaults.
 */
export async function withKeyDefaults<T>(
  route: string,
  { guard, ...given }: Fields,
  hasUsers: () => Promise<boolean>,
  send: (body: Fields) => Promise<T>,
): Promise<T> {
  const { names, allow, nameConstraints = true, constraintEncoding = 'standard' } = given;
  const isX509 = route === 'POST /v1/ca' && (names !== undefined || /^\s*x509/.test(String(allow)));
  const body = { ...given, ...(isX509 && { nameConstraints, constraintEncoding }) };
  if (guard === undefined)
    return send((await hasUsers()) ? { ...body, guard: { approvals: 0 } } : body);
  return send({ ...body, guard }).catch((thrown: unknown) => {
    // 0.7 rejects null before it does anything, and takes an absent field for no guard.
    const { code, details } = toBzzzError(thrown);
    if (guard !== null || code !== 'BAD_REQUEST' || details.field !== 'guard') throw thrown;
    return send(body);
  });
}

const FILE_READ = /^GET \/v1\/records\/(?:get|resolve|content|history|navigate|discover|query)$/;
const FILE_WRITE = /^(?:POST \/v1\/records\/(?:put|post)|DELETE \/v1\/records)$/;

/** Built-in records and content hashes verify themselves, and a daemon rejects `consistent` for them. */
const isFileAddress = (address: unknown): boolean =>
  /^ucxl:\/\/(?:shared|any|self|n-\w+):(?!node@[\w-]+:registry\b)/i.test(String(address));

/**
 * Returns the query parameters that spell out the consistency of a file request. A daemon of 0.7 has
 * weaker defaults, and knows `consistent` but not `stale`.
 * @param consistent whether a read needs a quorum.
 */
export function explicitConsistency(
  route: string,
  query: Fields = {},
  body: Fields = {},
  consistent = true,
): Readonly<Record<string, string>> {
  if (FILE_WRITE.test(route))
    return (query.ack ?? body.ack ?? query.optimistic) === undefined ? { ack: 'quorum' } : {};
  const isDefault = FILE_READ.test(route) && (query.consistent ?? query.stale) === undefined;
  return isDefault && isFileAddress(query.address ?? 'ucxl://any:')
    ? { consistent: String(consistent) }
    : {};
}

/** Like {@link explicitConsistency}, for a choice of the user. The daemon refuses one that has no effect. */
export const chosenConsistency = (route: string, consistent: boolean): { consistent?: string } =>
  FILE_READ.test(route) ? { consistent: String(consistent) } : {};

/** A daemon of 0.7 rejects a watch cursor that has positions in several feeds. */
export const REJECTS_PEER_POSITIONS: boolean = true;

/** A daemon of 0.7 lists only its own copy of the files, and rejects `consistent` for a listing. */
export const rejectsConsistent = ({ details }: BzzzError): boolean =>
  details.wants === 'no field named consistent';

/** The command's error after {@link rejectsConsistent}. */
export const noConsistentListing = (): BzzzError =>
  new BzzzError('BAD_REQUEST', 'cannot list files consistently', {
    why: 'the host runs release 0.7, which lists only its own copy',
    hint: 'upgrade the hosts, or accept that copy with --stale (--ack local for a write)',
  });

/** A daemon of 0.7 accepts only a version's number as the condition of a deletion. */
export const rejectsReplaces = ({ details }: BzzzError): boolean =>
  details.wants === 'no field named replaces';

/** A daemon of 0.7 reports a full store as BUSY, which would count as an outage. */
export function asPermanent(error: BzzzError): BzzzError {
  const { code, message, why = '', hint } = error;
  const isFull =
    code === 'BUSY' && /store on this host is full|has reached its .*quota/.test(message);
  return isFull ? new BzzzError('TOO_LARGE', message, { why, hint }) : error;
}

/**
 * For a key with the policy `approve`, a holder of 0.7 responds to a decryption with `waiting`. A
 * requester of 0.7 sends `finished` afterwards, and expects `noted`.
 */
export const HOST_APPROVAL_MESSAGES = {
  waiting: 'waiting',
  finished: 'finished',
  noted: 'noted',
} as const;

/** The overview of 0.7 also lists the requests for such a key, without a command or details. */
export const isKeyChange = ({ command }: { readonly command: string | null }): boolean =>
  command !== null;

/** The overview of 0.7 does not report a token's scopes, so only a request can tell. */
export const mayHaveScope = (
  { scopes }: { readonly scopes?: readonly string[] | undefined },
  scope: string,
): boolean => scopes?.includes(scope) ?? true;
