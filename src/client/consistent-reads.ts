/**
 * The errors and warnings of file reads that the library and the CLI share. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

export const noConsistentReads = (): BzzzError =>
  new BzzzError('NOT_SUPPORTED', 'the daemon does not support consistent reads', {
    hint: 'upgrade it to 0.6 or later, or use another host',
  });

/** Whether a daemon before 0.6 rejected the query parameter `consistent`. */
export const rejectsConsistent = ({ details }: BzzzError): boolean =>
  details.wants === 'no field named consistent';

export const conflictWarning = (address: string, conflicts: number): string =>
  `${address} has ${conflicts} conflicting version${conflicts === 1 ? '' : 's'}`;
