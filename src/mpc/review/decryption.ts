/**
 * Describes a decryption for approvers and for the policy program.
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { RequestSummary } from '../../formats/types.ts';

/** @param label null for age files. The caller must validate or escape it. */
export function decryptionSummary(count: number, label: string | null): RequestSummary {
  const text =
    label === null
      ? `decryption of up to ${counted(count, 'age file')} of the requester's choice`
      : `decryption of a ciphertext ${label === '' ? 'without a label' : `labeled "${label}"`}`;
  return { form: 'decrypt', text, fields: { count, label } };
}
