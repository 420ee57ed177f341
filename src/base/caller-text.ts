/**
 * Names a caller for people. Every command, notification and page uses these names. JSON and the
 * audit log keep the caller's label, such as `login ada` (src/mpc/sessions/approver.ts). Pure.
 * @module
 */
import { quoted } from './escape.ts';

/**
 * The evidence for a user's name. `verified`: the user's own signature was checked. `reported`: the
 * serving host says so. `claimed`: it arrived in an unsigned field.
 */
export type Evidence = 'verified' | 'reported' | 'claimed';

export interface CallerName {
  /** Only a user has a bare name. */
  readonly name: string;
  /** Set only for a user, because no other caller can prove its name to a second host. */
  readonly evidence?: Evidence | undefined;
}

const KINDS: ReadonlyMap<string, string> = new Map([
  ['user', 'Unix user'],
  ['acme', 'ACME account'],
]);

/** A label that may be sent to other hosts. Only plain ASCII, because they display it. */
export const CALLER_PATTERN = /^[a-z]{1,16}(?: [\w.@$-]{1,64})?$/;

const LABEL = /^[\w-]*(?: [\w.@$-]+)?$/;

/** Labels of other kinds, such as `token ci`, `owner` and `self`, are already names. */
export function callerName(label: string, evidence?: Evidence): CallerName {
  const [, kind = '', name = ''] = /^(\w+) (.+)$/s.exec(label) ?? [];
  if (KINDS.has(kind)) return { name: `${KINDS.get(kind)} ${name}` };
  // A CA's inventory stores any text that a host sends, such as `ada (verified)`.
  if (!LABEL.test(label)) return { name: quoted(label) };
  return kind === 'login' ? { name, evidence } : { name: label };
}

/** Such as `ada (verified)`, `Unix user root` or `token ci`. The result is not escaped. */
export const callerNameText = ({ name, evidence }: CallerName): string =>
  evidence === undefined ? name : `${name} (${evidence})`;

export const callerText = (label: string, evidence?: Evidence): string =>
  callerNameText(callerName(label, evidence));

/**
 * Names the source of a pending request, such as `ada (reported) on attic`. An approver has only the
 * requesting host's word for the name. Without a label, the host itself is the requester.
 */
export const requesterText = (label: string | undefined, host: string): string =>
  label === undefined ? host : `${callerText(label, 'reported')} on ${host}`;

/** Names the caller that approved or denied a request, such as `bob on attic`. */
export const deciderText = (label: string, host: string): string =>
  `${callerText(label)} on ${host}`;
