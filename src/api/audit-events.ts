/**
 * Builds the audit event of an API call: who called, what the call was about, and how it ended.
 * Request fields are copied from an allowlist, so that a passphrase, message, token or share cannot
 * reach the audit log. Pure.
 * @module
 */
import { detailsOf } from '../audit/event-mapping.ts';
import { type AuditEvent, type Outcome, REQUESTED } from '../audit/row.ts';
import { auditIdentity, type ClientIdentity } from '../auth/client-identity.ts';
import type { Grant } from '../auth/scope.ts';
import type { BzzzError } from '../base/errors.ts';
import { redactText } from '../system/log/redact.ts';
import type { AuditDescription, Call, WriteAudit } from './core/operation.ts';
import { operationIdOf } from './core/operation-id.ts';

/** What is known about a finished call, which may have been refused before its body was read. */
export interface CallRecord {
  readonly grant: Grant;
  readonly identity?: ClientIdentity | undefined;
  readonly params: Call['params'];
  /** `rawQuery` and `rawBody` are not validated, and supply only the key, address and operation ID. */
  readonly rawQuery: Readonly<Record<string, string>>;
  readonly rawBody?: unknown;
  /** The result of `WriteAudit.findKeyId`. */
  readonly keyId?: string | undefined;
  /** Undefined unless the input passed validation. */
  readonly call?: Call | undefined;
  readonly result?: unknown;
  readonly error?: BzzzError | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

/** Every error has a command-line exit code. This code marks refusals, as opposed to failures. */
const REFUSED_EXIT_CODE = 7;

/** The request fields that may appear in the details of an event. */
const AUDITED_FIELDS: readonly string[] = [
  'suite',
  'threshold',
  'parties',
  'participants',
  'requesters',
  'purpose',
  'policy',
  'role',
  'noVoter',
  'hosts',
  'ttlMs',
  'keep',
  'values',
  'voters',
  'cluster',
  'nodeName',
  'backend',
  'percent',
  'kind',
  'subject',
  'wipe',
  'written',
  'fresh',
  'createdAt',
  'reason',
  'before',
  'seq',
  'meta',
  'channel',
];

const outcomeOf = (error: BzzzError | undefined): Outcome =>
  error === undefined ? 'ok' : error.exit === REFUSED_EXIT_CODE ? 'refused' : 'failed';

/**
 * Whether the action concerns a signing key, which the request field `key` or `name` then names.
 */
export const isKeyAction = ({ action }: WriteAudit): boolean => /^(?:key|ca)\./.test(action);

/**
 * Builds the event of an operation that changes something.
 * @returns undefined if the operation's `describe` asks for no event.
 */
export function writeEvent(audit: WriteAudit, record: CallRecord): AuditEvent | undefined {
  const { grant, params, call, error } = record;
  const description = describe(audit, record);
  if (description === undefined) return undefined;
  const fields = { ...fieldsOf(call?.query), ...fieldsOf(call?.body) };
  const subject = call === undefined ? { ...record.rawQuery, ...fieldsOf(record.rawBody) } : fields;
  const key = isKeyAction(audit)
    ? (description.key ?? params.name ?? params.key ?? firstString(subject, 'key', 'name'))
    : undefined;
  const peer = firstString(fields, 'peer', 'to');
  const address = firstString(subject, 'address', 'content');
  // A client tries the next host after a refusal, so even an early refusal needs the ID.
  const operationId =
    call === undefined && REQUESTED.includes(audit.action)
      ? operationIdOf(record.rawBody, record.rawQuery, record.identity?.operationId)
      : call?.operationId;
  const { errorDetails = ['rule'] } = audit;
  const who = auditIdentity(grant, record.identity);
  return {
    actor: who.actor,
    action: description.action ?? audit.action,
    ...(key === undefined ? {} : { key }),
    ...(peer === undefined ? {} : { peer }),
    ...(address === undefined ? {} : { address }),
    outcome: description.outcome ?? outcomeOf(error),
    details: {
      ...who.details,
      ...(operationId && { operationId }),
      ...(record.keyId && { keyId: record.keyId }),
      ...(params.id === undefined ? {} : { id: redactText(params.id) }),
      ...(params.component === undefined ? {} : { component: params.component }),
      ...detailsOf(fields, AUDITED_FIELDS),
      ...description.details,
      ...(error && { code: error.code, ...detailsOf(error.details, errorDetails) }),
    },
  };
}

/**
 * Builds the event of an operation that reads content. The event identifies the content, but never
 * includes it.
 */
export function readEvent(action: string, record: CallRecord): AuditEvent {
  const { grant, params, rawQuery, call, result, error } = record;
  const query = fieldsOf(call?.query ?? rawQuery);
  const address = firstString(query, 'address');
  const who = auditIdentity(grant, record.identity);
  return {
    actor: who.actor,
    action,
    ...(address === undefined ? {} : { address }),
    outcome: outcomeOf(error),
    details: {
      ...who.details,
      ...detailsOf({ channel: rawQuery.channel?.slice(0, 64) }, ['channel']),
      ...(query.values === true && { values: true }),
      ...detailsOf({ id: params.id, code: error?.code }, ['id', 'code']),
      ...detailsOf(Array.isArray(result) ? {} : fieldsOf(result), ['version', 'pin']),
    },
  };
}

function describe(audit: WriteAudit, { call, result }: CallRecord): AuditDescription | undefined {
  try {
    return audit.describe === undefined ? {} : audit.describe(call, result);
  } catch {
    // Bad input may make `describe` throw too. The call is still audited.
    return {};
  }
}

const fieldsOf = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? { ...value } : {};

const firstString = (fields: Fields, ...names: readonly string[]): string | undefined =>
  names.map((name) => fields[name]).find((value) => typeof value === 'string');
