/**
 * The errors with which the Ethereum decoders give up. Their messages are shown to requesters and
 * approvers, so they must not contain unescaped text from the request.
 * @module
 */

/** The message may be valid in Ethereum, but holders do not accept it. */
export class Undecodable extends Error {
  /** The remedy for the requester, if there is a specific one. */
  readonly hint: string | undefined;

  constructor(problem: string, hint?: string) {
    super(problem);
    this.hint = hint;
  }
}

/** A syntax error. The message names its position: a byte offset, a line or a member. */
export class Malformed extends Undecodable {}

/** @throws Undecodable unless the condition holds. */
export function ensure(condition: boolean, problem: string, hint?: string): asserts condition {
  if (!condition) throw new Undecodable(problem, hint);
}

/** @throws Malformed unless the condition holds. */
export function ensureSyntax(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new Malformed(problem);
}

/** Runs a decoder, and returns its error instead of throwing it. */
export function tryDecode<T>(decode: () => T): T | Undecodable {
  try {
    return decode();
  } catch (thrown) {
    if (thrown instanceof Undecodable) return thrown;
    throw thrown;
  }
}
