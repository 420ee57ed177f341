/**
 * Reads a serial number as OpenSSL, keytool, Windows and browsers display it. It has no imports,
 * because the web UI bundles it too.
 * @module
 */

/** Text that is copied from the Windows certificate dialog starts with an invisible character. */
export const visibleSerial = (text: string): string => text.replaceAll(/\p{Cf}/gu, '').trim();

/** Returns the groups of hex digits, each at least a byte, or undefined if the text is not hex. */
export function serialGroups(text: string): readonly string[] | undefined {
  const groups = visibleSerial(text)
    .replace(/^(?:serial=)?(?:0x)?/i, '')
    .split(/[:\s]+/)
    .filter((group) => group !== '');
  return /^[\da-f]+$/i.test(groups.join(''))
    ? groups.map((one) => one.padStart(2, '0'))
    : undefined;
}
