/**
 * The one-line summaries of Ethereum transactions and typed data. They are built from the parsed
 * fields, so approvers and the audit log see the values that the rules checked.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { ETHER, formatAmount } from '../amounts.ts';
import { truncate } from '../display-text.ts';
import type { ParsedMessage } from '../types.ts';
import { UNLIMITED } from './token-permit.ts';

type Parsed = Pick<ParsedMessage, 'form' | 'fields'>;
type Fields = ParsedMessage['fields'];

const MAX_LENGTH = 200;
/** Longer amounts would push the addresses out of the summary. */
const MAX_DIGITS = 30;

const ether = (wei: Fields[string] | undefined): string => formatAmount(BigInt(String(wei)), ETHER);

/** The summary without token details. */
function plainSummary({ form, fields }: Parsed): string {
  const { type, chain, contract, to, call, value, fee } = fields;
  if (form === 'eth-typed') {
    const where = `${contract ?? 'any contract'} on ${chain === null ? 'any chain' : `chain ${chain}`}`;
    return truncate(`Ethereum typed data ${type} for ${where}`, MAX_LENGTH);
  }
  const action = to === null ? 'contract creation' : call === null ? 'transfer' : `call ${call}`;
  const amount = `${ether(value)}${to === null ? '' : ` to ${to}`}`;
  const text = `Ethereum ${action}, ${amount} on chain ${chain}, fee up to ${ether(fee)}`;
  return truncate(text, MAX_LENGTH);
}

function tokenText({ tokenCall, tokenAmount, tokenTo }: Fields): string {
  const digits = String(tokenAmount);
  const isAllowance = tokenCall === 'approve' || tokenCall === 'permit';
  const number =
    isAllowance && digits === String(UNLIMITED)
      ? 'unlimited'
      : digits.length > MAX_DIGITS
        ? `at least 10^${digits.length - 1}`
        : digits;
  const unit = tokenCall === 'transfer' || tokenCall === 'permit' ? 'units' : 'units (or NFT ID)';
  return `token ${tokenCall} of ${number} ${unit} ${isAllowance ? 'for' : 'to'} ${tokenTo}`;
}

export function summarize(parsed: Parsed): string {
  const { form, fields } = parsed;
  const { tokenCall, tokenProblem, tokenExtraBytes, to, chain, value, fee } = fields;
  if (tokenCall === undefined) return plainSummary(parsed);
  // Any address accepts call data, so an amount of ether must come before the supposed tokens.
  if (form === 'eth-typed' || value !== '0')
    return truncate(`${plainSummary(parsed)}; ${tokenText(fields)}`, MAX_LENGTH);
  const parts = [
    `Ethereum ${tokenProblem === null ? '' : 'malformed '}${tokenText(fields)}`,
    `contract ${to} on chain ${chain}`,
    ...(tokenExtraBytes === 0 ? [] : [counted(Number(tokenExtraBytes), 'extra byte')]),
    `fee up to ${ether(fee)}`,
  ];
  return truncate(parts.join(', '), MAX_LENGTH);
}
