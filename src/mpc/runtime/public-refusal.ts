/**
 * The part of a refusal that may be gossiped to all members. Signing rules restrict what a key
 * may sign, and their refusals quote the message. Only the requester and the key's holders may see
 * that text.
 * @module
 */
import type { ErrorShape } from '../../base/errors.ts';
import { CA_CONFLICTS } from '../policy/authority.ts';

type Reason = Pick<ErrorShape, 'code' | 'message'>;

const PUBLIC_REASONS = new Map<unknown, string>([
  ['form', 'the signing rules of the key do not allow this message'],
  ['user-rule', 'the signing rules of the user do not allow this message'],
  ['total', 'the payment would exceed a total'],
  ...CA_CONFLICTS,
]);

export const publicRefusal = ({
  code,
  message,
  details,
}: Reason & Pick<ErrorShape, 'details'>): Reason => ({
  code,
  message: PUBLIC_REASONS.get(details?.rule) ?? message,
});
