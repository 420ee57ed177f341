/**
 * Texts about who has decided on a request and who still has to. Every signing command loads them,
 * so they must not import the parsers for signing rules.
 * @module
 */
import { deciderText } from '../../../base/caller-text.ts';
import { joinNames } from '../../../base/counted.ts';
import { escapeText } from '../../../base/escape.ts';
import type { DecisionView, SessionResponse } from '../../../mpc/api/responses.ts';
import type { Context } from '../../terminal/context.ts';
import type { NameLookup } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';

/** Abbreviates a session id to a prefix that commands accept. */
export const shortId = (context: Context, id: string): string =>
  // A request that users approve has a shorter ID, of which every digit is needed.
  context.full || id.length < 64 ? id : id.slice(0, 16);

/**
 * Lists the pending approvers so that it is clear how many are needed: `cellar or shed`, `cellar
 * and shed`, or `any 2 of attic, cellar and shed`.
 */
export const approversText = (
  { waitingFor = [], needs }: Pick<SessionResponse, 'waitingFor' | 'needs'>,
  nameOf: NameLookup,
): string => {
  const names = waitingFor.map(nameOf).sort();
  if (needs === undefined || needs >= names.length) return joinNames(names);
  return needs === 1 ? joinNames(names, 'or') : `any ${needs} of ${joinNames(names)}`;
};

/** Whether the session still needs approvals. */
export const isWaiting = ({ waitingFor = [], needs }: SessionResponse): boolean =>
  waitingFor.length > 0 && needs !== 0;

/** Such as `token alice on cellar: checked the build log`. */
export const approverText = ({ by, peerId, reason }: DecisionView, nameOf: NameLookup): string =>
  `${deciderText(visible(by), nameOf(peerId))}${reason === undefined ? '' : `: ${escapeText(reason)}`}`;

export const decisionText = (decision: DecisionView, nameOf: NameLookup): string =>
  `${visible(decision.state)} by ${approverText(decision, nameOf)}`;

/** Describes each refusal of a signature, such as `cellar refused: REASON`. */
export const refusalTexts = ({ refusals = [] }: SessionResponse, nameOf: NameLookup): string[] =>
  refusals.map(
    ({ peerId, reason }) =>
      `${nameOf(peerId)} refused${reason === undefined ? '' : `: ${visible(reason)}`}`,
  );
