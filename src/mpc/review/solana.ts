/**
 * Shows a Solana transaction to the approver, from the same fields that the rules check.
 * @module
 */
import { formatAmount, SOL } from '../../formats/amounts.ts';
import { quote } from '../../formats/display-text.ts';
import type { MessageInput, ParsedMessage } from '../../formats/types.ts';
import { textsOf } from '../policy/formats/limit.ts';
import { type Detail, listRow, row } from './detail.ts';

const DURABLE = 'it has a durable nonce, and does not expire';
const EXPIRING =
  'Solana accepts it for only about a minute; if you need longer, ask the requester to use a durable nonce';

export function solanaDetails(
  { message }: MessageInput,
  { fields }: ParsedMessage,
): readonly Detail[] {
  const memos = textsOf(fields.memos).map((memo) => quote(memo, Number.POSITIVE_INFINITY));
  return [
    listRow('pays', textsOf(fields.actions), '(only the fee)'),
    row('maximum fee', formatAmount(BigInt(String(fields.fee)), SOL)),
    ...(memos.length > 0 ? [listRow('memos', memos)] : []),
    row('warning', fields.durable ? DURABLE : EXPIRING),
    row('account', String(fields.account)),
    // An approver needs the instructions to judge a program.
    ...(textsOf(fields.programs).length > 0 ? [row('message', message.toBase64())] : []),
  ];
}
