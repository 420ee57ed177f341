/**
 * The words for the states of a key's shares, in `bzzz key show` and the web UI.
 * @module
 */

export const SHARE_CONDITIONS = {
  verified: 'verified',
  missing: 'missing',
  damaged: 'damaged',
  outdated: 'outdated',
  unconfirmed: 'restored, not confirmed yet',
  unknown: 'not checked yet',
} as const;

/** Describes a holder's share. No host can check a share that a delegate has exported. */
export function shareText(
  { parties }: { readonly parties: readonly { readonly peerId: string; readonly role: string }[] },
  { peerId, share }: { readonly peerId: string; readonly share: keyof typeof SHARE_CONDITIONS },
): string {
  const isDelegate = parties.some((one) => one.peerId === peerId && one.role === 'delegate');
  return isDelegate && share === 'unknown' ? 'not verifiable (delegate)' : SHARE_CONDITIONS[share];
}

export const PROTECTION_TEXTS = {
  protected: 'yes',
  'needs-refresh': 'after the next refresh',
  unconfirmed: 'not confirmed by every holder yet',
  unprotected: 'no',
} as const;
