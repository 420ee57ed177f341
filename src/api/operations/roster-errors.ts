/**
 * Explains the failure of a membership change if the roster has forked or the terms are exhausted.
 * @module
 */
import { BzzzError, type ErrorCode } from '../../base/errors.ts';
import type { Node } from '../../node/node.ts';
import { rosterBlocks } from '../../status/roster-blocks.ts';
import type { Call, Operation } from '../core/operation.ts';

/** The errors that such a roster causes. */
const SYMPTOMS: readonly ErrorCode[] = [
  'APPROVAL_REQUIRED',
  'BAD_MESSAGE',
  'LEADERSHIP_LOST',
  'NO_LEADER',
  'NOT_A_MEMBER',
  'NOT_FOUND',
  'ROSTER_FORK',
  'TIMEOUT',
];

/**
 * Adds the cause and its remedy to an operation's errors, which keep their codes. The operation always
 * runs, because a faulty host could otherwise block its removal by presenting a fork.
 */
export const explainingRoster = <T extends Operation>(operation: T): T => ({
  ...operation,
  async run(context: { readonly node: Node }, call: Call) {
    try {
      return await operation.run(context, call);
    } catch (thrown) {
      if (!(thrown instanceof BzzzError) || !SYMPTOMS.includes(thrown.code)) throw thrown;
      const [block] = rosterBlocks(context.node);
      if (block === undefined) throw thrown;
      const { code, message, hint, details } = thrown;
      // A rollback that keeps the faulty host must not displace the advice on removing it.
      const needsRollback =
        block.id !== 'roster-fork' || (context.node.roster.fork?.rollback?.without.length ?? 0) > 0;
      throw new BzzzError(code, message, {
        why: needsRollback ? block.text : `${thrown.reason}; ${block.text}`,
        hint: needsRollback ? block.remedy : `${hint}. For the fork, see \`bzzz status\``,
        details,
        cause: thrown,
      });
    }
  },
});
