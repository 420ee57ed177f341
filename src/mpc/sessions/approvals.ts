/**
 * Persistent store of the operator's approval decisions on signing requests for keys with the
 * `approve` policy. A client request can span several sessions (runs of the signing protocol) and a
 * restart of this host or the requesting host, and the operator should have to decide only once.
 *
 * | decision | the request's next session | the client repeats it | once signed, or after a day |
 * | --- | --- | --- | --- |
 * | none | ask the operator | ask the operator | - |
 * | yes | sign without asking | sign without asking (1) | forgotten |
 * | no | refuse without asking | ask the operator | forgotten |
 *
 * (1) Except with `--fresh`. Each such request produces a new signature and needs its own approval.
 *
 * An approval has a fixed scope ({@link isSameApprovalScope}): the request id (which covers cluster,
 * key, purpose and message), the key's epoch (generation of shares) and the requester (the
 * requesting host). An approval never applies outside its scope, and it is deleted when its host is
 * removed from the key's list of requesters. A denial lasts for its client request, even if the key
 * gets new shares meanwhile.
 *
 * A denial overrides every approval in the same scope until a signature share has left this host.
 * That includes the stored approval and the approvals of running sessions, whichever session id the
 * operator named. Code that starts a session on a stored approval must therefore read the approval
 * again, with no `await` between that read and the start. An earlier denial is then seen by the
 * read, and a later denial finds the running session.
 *
 * Denials of decryptions are stored here too (protocols/decrypt/approvals.ts).
 *
 * Rows are stored as DAG-CBOR under `a/<request id>/<requester>`. Older releases reject unknown
 * fields, so the approver's name has its own row, under the same key with the prefix `n/`.
 *
 * A denial in advance is stored under `a/<request id>/<request tag>/<requester>`. This host cannot
 * check that such a request exists, so the row never replaces or evicts the denial of a real one.
 * @module
 */

import { z } from 'zod';
import type { KeyId, PeerId, RequestId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import { requestTagOf } from '../proposal.ts';
import type { KeyInfo, SignProposal } from '../types.ts';
import { type Approver, callerSchema } from './approver.ts';

/**
 * Beyond this limit the oldest decisions are evicted, and the operator is asked for them again.
 * Denials in advance are counted separately.
 */
const MAX_DECISIONS = 1_024;
const ROW_BYTES = 2_048;

const rowSchema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  /**
   * The request tag, a random value that all sessions of one client request share (`requestTagOf`).
   * `asking` is the stored name.
   */
  asking: field.text(32),
  keyEpoch: field.uint,
  fresh: z.boolean(),
  answer: z.enum(['yes', 'no']),
  /** May be empty. */
  reason: z.string().max(LIMITS.policyReasonBytes),
  atMs: field.uint,
});
type Row = Readonly<z.infer<typeof rowSchema>> & { readonly by?: string | undefined };

/** `atMs` ties the name to its decision, which an older release may have replaced. */
const nameSchema = z.tuple([callerSchema, field.uint]);
const NAME_PREFIX = 'n/';

const deleteOps = (key: string) =>
  [key, NAME_PREFIX + key].map((row) => ({ type: 'del' as const, key: row }));

export type ApprovalDecision = Pick<Row, 'answer' | 'reason' | 'by'>;

/** The fields of a proposal that determine which decision applies to it. */
export type ApprovalScope = Pick<
  SignProposal,
  'requestId' | 'proposer' | 'keyId' | 'keyEpoch' | 'fresh' | 'nonce'
>;

/** Identifies a client request to a host that may not have seen any of its sessions. */
export interface RequestIdentity {
  readonly keyId: KeyId;
  readonly requestId: RequestId;
  readonly requester: PeerId;
  /** The request tag. A decryption has none. */
  readonly askId?: string | undefined;
}

/** Stands for every request tag in a denial. */
const ANY_TAG = '*';
/** Such a denial also blocks retries and cannot be withdrawn, so it expires as a decryption's does. */
const ANY_TAG_MS = 600_000;

export class ApprovalStore {
  readonly #kv: KeyValue;
  /** Oldest first. */
  readonly #rows = new Map<string, Row>();

  private constructor(kv: KeyValue) {
    this.#kv = kv;
  }

  /** Loads all decisions. A corrupt row is logged and skipped, so the operator is asked again. */
  static async open(kv: KeyValue, log: Logger): Promise<ApprovalStore> {
    const store = new ApprovalStore(kv);
    const rows: [string, Row][] = [];
    const names = new Map<string, Uint8Array>();
    for await (const [key, bytes] of kv.entries(NAME_PREFIX)) names.set(key, bytes);
    for await (const [key, bytes] of kv.entries('a/')) {
      try {
        const row = decode('approval record', rowSchema, bytes, ROW_BYTES);
        const name = names.get(NAME_PREFIX + key);
        const [by, atMs] = name ? decode('approver record', nameSchema, name, ROW_BYTES) : [];
        names.delete(NAME_PREFIX + key);
        rows.push([key, atMs === row.atMs ? { ...row, by } : row]);
      } catch (error) {
        log.warn(
          {
            key,
            error: errorText(error),
            hint: `the request will need to be approved again; ${CHECK_DISK}`,
          },
          'skipped a corrupt approval record on disk',
        );
      }
    }
    for (const [key, row] of rows.sort(([, a], [, b]) => a.atMs - b.atMs)) {
      store.#rows.set(key, row);
    }
    // Older releases delete decisions without their names.
    if (names.size > 0) await kv.batch([...names.keys()].map((key) => ({ type: 'del', key })));
    return store;
  }

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /**
   * Returns the decision that applies to a proposal (the signed request that starts a session), or
   * undefined if the operator must be asked.
   * @param lifetimeMs older decisions do not apply.
   */
  find(
    proposal: ApprovalScope,
    wallMs: number,
    lifetimeMs: number = LIMITS.signRequestMs,
  ): ApprovalDecision | undefined {
    const unexpired = (key: string, ms = lifetimeMs): Row | undefined => {
      const found = this.#rows.get(key);
      return found !== undefined && wallMs - found.atMs < ms ? found : undefined;
    };
    const tag = requestTagOf(proposal);
    const inAdvance =
      unexpired(advanceKeyOf(proposal, tag)) ??
      unexpired(advanceKeyOf(proposal, ANY_TAG), ANY_TAG_MS);
    if (inAdvance !== undefined) return inAdvance;
    const row = unexpired(keyOf(proposal));
    if (row === undefined) return undefined;
    const isSameRequest = row.asking === tag;
    // A denial covers one client request only, so the requester can talk to the operator and retry.
    if (row.answer === 'no') return isSameRequest ? row : undefined;
    const isInScope = row.keyEpoch === proposal.keyEpoch && row.fresh === proposal.fresh;
    // A timestamp in the future means that the clock was set back, so the age is unknown.
    return isInScope && wallMs >= row.atMs && (isSameRequest || !row.fresh) ? row : undefined;
  }

  /**
   * Stores a decision durably, replacing any earlier one.
   * @throws DISK_FAILED.
   */
  put(
    proposal: ApprovalScope,
    { answer, reason, by }: ApprovalDecision,
    wallMs: number,
  ): Promise<void> {
    const { keyId, keyEpoch, fresh } = proposal;
    const asking = requestTagOf(proposal);
    const row: Row = { v: 1, keyId, asking, keyEpoch, fresh, answer, reason, atMs: wallMs };
    return this.#write(keyOf(proposal), row, by);
  }

  /**
   * Stores the denial of a request that has no running session on this host, and deletes any
   * approval of the same message.
   * @throws DISK_FAILED.
   */
  denyInAdvance(
    { keyId, requestId, requester, askId: asking = ANY_TAG }: RequestIdentity,
    { reason, by }: Approver,
    atMs: number,
  ): Promise<void> {
    const row: Row = { v: 1, keyId, asking, keyEpoch: 0, fresh: false, answer: 'no', reason, atMs };
    const request = { requestId, proposer: requester };
    const revoked = this.#rows.get(keyOf(request))?.answer === 'yes' ? [keyOf(request)] : [];
    return this.#write(advanceKeyOf(request, asking), row, by, revoked);
  }

  /** @param revoked the keys of rows to delete in the same batch. */
  async #write(
    key: string,
    row: Row,
    by: string | undefined,
    revoked: readonly string[] = [],
  ): Promise<void> {
    this.#rows.delete(key);
    this.#rows.set(key, { ...row, by });
    const alike = [...this.#rows.keys()].filter((one) => isAdvanceKey(one) === isAdvanceKey(key));
    const evicted = [...revoked, ...alike.slice(0, -MAX_DECISIONS)];
    for (const old of evicted) this.#rows.delete(old);
    await this.#kv.batch(
      [
        { type: 'put', key, value: encode(row) },
        by === undefined
          ? { type: 'del', key: NAME_PREFIX + key }
          : { type: 'put', key: NAME_PREFIX + key, value: encode([by, row.atMs]) },
        ...evicted.flatMap(deleteOps),
      ],
      { sync: true, retry: true },
    );
  }

  /** Deletes the decisions on a request for all requesters. Called once the signature exists. */
  deleteForRequest(requestId: RequestId): Promise<void> {
    return this.#deleteWhere((key) => key.startsWith(`a/${requestId}/`));
  }

  /** Deletes the decisions for hosts that are no longer among the key's requesters. */
  deleteDisallowed({ keyId, requesters }: KeyInfo): Promise<void> {
    const isAllowed = (key: string): boolean => requesters.some((peer) => key.endsWith(`/${peer}`));
    return this.#deleteWhere((key, row) => row.keyId === keyId && !isAllowed(key));
  }

  async #deleteWhere(matches: (key: string, row: Row) => boolean): Promise<void> {
    const keys = [...this.#rows].flatMap(([key, row]) => (matches(key, row) ? [key] : []));
    for (const key of keys) this.#rows.delete(key);
    if (keys.length > 0) await this.#kv.batch(keys.flatMap(deleteOps), { retry: true });
  }
}

/** True if an approval of one proposal also covers the other. */
export const isSameApprovalScope = (a: SignProposal, b: SignProposal): boolean =>
  keyOf(a) === keyOf(b) &&
  a.keyEpoch === b.keyEpoch &&
  a.fresh === b.fresh &&
  (!a.fresh || requestTagOf(a) === requestTagOf(b));

type RequestKey = Pick<SignProposal, 'requestId' | 'proposer'>;

const keyOf = ({ requestId, proposer }: RequestKey): string => `a/${requestId}/${proposer}`;

const advanceKeyOf = ({ requestId, proposer }: RequestKey, tag: string): string =>
  `a/${requestId}/${tag}/${proposer}`;

const isAdvanceKey = (key: string): boolean => key.lastIndexOf('/') > key.indexOf('/', 'a/'.length);
