/**
 * Parses a Solana transaction, as the format `sol-tx`. The fields describe only what the key's own
 * account pays. The four `token…` lists have one entry for each token transfer.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { formatAmount, SOL } from '../amounts.ts';
import { sanitizeText } from '../display-text.ts';
import { sniffFormats } from '../sniffing.ts';
import type { MessageInput, ParsedMessage } from '../types.ts';
import { solanaAddress } from '../wallet-addresses.ts';
import { decodeMessage, LOOKED_UP } from './message.ts';
import { type Outflow, outflowOf, type TokenTransfer } from './outflow.ts';

/** The mint of a transfer that names none. */
const UNNAMED_MINT = 'unknown';

const sumOf = (transfers: readonly { readonly amount: bigint }[]): bigint =>
  transfers.reduce((sum, { amount }) => sum + amount, 0n);

function tokenText({ from, to, amount, mint }: TokenTransfer, { owners }: Outflow): string {
  const recipient = owners.get(to) ?? (to === LOOKED_UP ? to : `token account ${to}`);
  return `${amount} units of ${mint === undefined ? `the token in account ${from}` : `token ${mint}`} to ${recipient}`;
}

/** One line for each way in which the transaction can move funds, the most dangerous first. */
const actionsOf = (outflow: Outflow): readonly string[] => [
  ...[...outflow.programs].map((program) => `call of program ${program}, which can move any funds`),
  ...outflow.transfers.map(({ to, amount }) => `${formatAmount(amount, SOL)} to ${to}`),
  ...outflow.tokenTransfers.map((transfer) => tokenText(transfer, outflow)),
];

/** Counts the actions instead of listing them, because several addresses would not fit in a line. */
const summaryOf = ({ programs, transfers, tokenTransfers }: Outflow): readonly string[] =>
  [
    programs.size > 0 && `${counted(programs.size, 'program')} that can move any funds`,
    transfers.length > 0 &&
      `${formatAmount(sumOf(transfers), SOL)} in ${counted(transfers.length, 'transfer')}`,
    tokenTransfers.length > 0 && counted(tokenTransfers.length, 'token transfer'),
  ].filter((text) => text !== false);

/**
 * Returns undefined unless the message is a transaction that needs the key's signature. No other format
 * has such a header. Addresses are random bytes, though, and a lenient verifier could read one in them.
 * The rules decide whether that matters.
 */
export function parseSolanaTransaction({
  message,
  groupKey,
  suite = 'ed25519',
}: MessageInput): ParsedMessage | undefined {
  const decoded = suite === 'ed25519' ? decodeMessage(message) : undefined;
  if (decoded === undefined) return undefined;
  const account = solanaAddress(groupKey);
  if (!decoded.signers.includes(account)) return undefined;
  const outflow = outflowOf(decoded, account);
  const { transfers, tokenTransfers, fee } = outflow;
  const actions = actionsOf(outflow);
  const rents = outflow.funded.map((owner) => `the rent of a token account of ${owner}`);
  const nothing =
    rents.length > 0 ? `the rent of ${counted(rents.length, 'token account')}` : 'no transfer';
  const what = (actions.length > 1 ? summaryOf(outflow) : actions).join(', ') || nothing;
  return {
    form: 'sol-tx',
    text: `Solana: ${what}, fee up to ${formatAmount(fee, SOL)}`,
    // The integers are decimal strings, because they can exceed the precision of JSON numbers.
    fields: {
      account,
      blockhash: decoded.blockhash,
      durable: outflow.isDurable,
      actions: [...actions, ...rents],
      funded: outflow.funded,
      to: transfers.map(({ to }) => to),
      value: String(sumOf(transfers)),
      fee: String(fee),
      programs: [...outflow.programs],
      tokenPrograms: tokenTransfers.map(({ program }) => program),
      tokenMints: tokenTransfers.map(({ mint = UNNAMED_MINT }) => mint),
      tokenSources: tokenTransfers.map(({ from }) => from),
      tokenDestinations: tokenTransfers.map(({ to }) => to),
      tokenAmount: String(sumOf(tokenTransfers)),
      memos: outflow.memos.map((memo) => sanitizeText(new TextDecoder().decode(memo), memo.length)),
      resembles: sniffFormats(message, message.length).resembles,
    },
  };
}
