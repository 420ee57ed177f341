/** With the flag `--ecdsa`, all keys are ECDSA keys. It is read before any module is replaced. */
export const IS_ECDSA = process.argv.includes('--ecdsa');

/**
 * With `--no-bursts`, a seed has only the rest of its plan. Seeds that were recorded for those
 * scenarios need it.
 */
export const HAS_BURSTS: boolean = !process.argv.includes('--no-bursts');
