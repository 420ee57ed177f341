/**
 * An operator's no, as text between hosts.
 * @module
 */

const DENIED = 'denied by an operator';

/** What the requester reads of an operator's no. */
export const deniedText = (reason: string): string =>
  reason === '' ? DENIED : `${DENIED}: ${reason}`;

/** The operator's own words in such a text; undefined if there are none. */
export const operatorsReason = (text: string | undefined): string | undefined =>
  text === DENIED ? undefined : text?.replace(`${DENIED}: `, '');
