/**
 * The error that ends a DKLs23 signing attempt.
 * @module
 */

/**
 * The checks that can fail. README.md says what each one compares. These names are sent in `abort`
 * messages.
 */
export const CHECKS = [
  'parameters',
  'order',
  'encoding',
  'setup',
  'view',
  'extension',
  'commitment',
  'vole',
  'inputs',
  'key',
  'nonce',
  'signature',
] as const;
export type Check = (typeof CHECKS)[number];

export class Abort extends Error {
  readonly check: Check;
  /**
   * The index of the signer that certainly violated the protocol, if the check identifies one. Only
   * the party that ran the check can be sure: there is no proof that others could verify.
   */
  readonly peer: number | undefined;

  constructor(check: Check, peer?: number) {
    super(`the ${check} check failed${peer === undefined ? '' : ` for signer ${peer}`}`);
    this.check = check;
    this.peer = peer;
  }
}
