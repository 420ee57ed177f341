/**
 * Describes a key's guard.
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { Guard } from '../types.ts';

export function guardText(guard: Guard | undefined): string {
  if (guard === undefined) return 'none';
  const others =
    guard.approvals === 0 ? '' : `, and ${counted(guard.approvals, 'other user')} must approve it`;
  return `a user must sign each request${others}`;
}
