/**
 * Shows Ethereum transactions, messages and typed data to the approver. The messages have
 * already been parsed, so the decoders do not throw here.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { ETHER, formatAmount } from '../../formats/amounts.ts';
import { checksumAddress } from '../../formats/ethereum/address.ts';
import { decodePersonalMessage } from '../../formats/ethereum/personal-message.ts';
import {
  decodeTokenCall,
  SELECTOR_BYTES,
  selectorOf,
  type TokenCall,
} from '../../formats/ethereum/token-call.ts';
import {
  decodeTokenPermit,
  type TokenPermit,
  UNLIMITED,
} from '../../formats/ethereum/token-permit.ts';
import { decodeTransaction } from '../../formats/ethereum/transaction.ts';
import { decodeTypedData, type Values } from '../../formats/ethereum/typed-data.ts';
import type { MessageInput } from '../../formats/types.ts';
import { contentRows, type Detail, listRow, row } from './detail.ts';

const TYPE_NAMES = ['legacy (EIP-155)', 'EIP-2930', 'EIP-1559'] as const;

/** Splits hex into the 32-byte words of the contract ABI. */
const words = (hex: string): readonly string[] => hex.match(/.{1,64}/g) ?? [];

const isAllowance = ({ name }: TokenCall | TokenPermit): boolean =>
  name === 'approve' || name === 'permit';

function actionLines(token: TokenCall | TokenPermit): readonly string[] {
  const action = `${isAllowance(token) ? 'approve spending by' : 'transfer to'} ${token.to}`;
  return token.from === undefined ? [action] : [action, `from ${token.from}`];
}

function erc20Row(token: TokenCall | TokenPermit): Detail {
  const note = isAllowance(token) && token.amount === UNLIMITED ? ' (unlimited)' : '';
  const amount = `${token.amount} of the token's smallest unit${note}`;
  return listRow('if ERC-20', [...actionLines(token), amount]);
}

function tokenRows(token: TokenCall): readonly Detail[] {
  const { name, amount, extraBytes, problem } = token;
  const warnings = [
    ...(problem === undefined
      ? []
      : [`malformed arguments (${problem}); older contracts execute them as shown`]),
    ...(extraBytes === 0
      ? []
      : [
          `${counted(extraBytes, 'extra byte')} after the arguments, which a standard token ignores`,
        ]),
  ];
  return [
    erc20Row(token),
    ...(name === 'transfer'
      ? []
      : [listRow('if ERC-721', [...actionLines(token), `NFT ${amount}`])]),
    ...(warnings.length === 0 ? [] : [listRow('warning', warnings)]),
  ];
}

/** The decoded call comes first, because the arguments can be padded to any length. */
function callRows(data: Uint8Array): readonly Detail[] {
  if (data.length === 0) return [listRow('call', [])];
  const token = decodeTokenCall(data);
  return [
    row('call', selectorOf(data)),
    ...(token === undefined ? [] : tokenRows(token)),
    listRow('arguments (hex)', words(toHex(data.subarray(SELECTOR_BYTES)))),
  ];
}

export function transactionDetails({ message }: MessageInput): readonly Detail[] {
  const { type, chain, nonce, to, value, data, gas, gasPrice, priorityFee, accessList } =
    decodeTransaction(message);
  const accessed = accessList.flatMap(({ address, slots }) => [
    checksumAddress(address),
    ...slots.map((slot) => `slot ${toHex(slot)}`),
  ]);
  return [
    row('chain', String(chain)),
    row('to', to === undefined ? '(creates a contract)' : checksumAddress(to)),
    row('value', formatAmount(value, ETHER)),
    ...(to === undefined ? [listRow('code (hex)', words(toHex(data)))] : callRows(data)),
    row(
      'maximum fee',
      `${formatAmount(gas * gasPrice, ETHER)} (${gas} gas at ${formatAmount(gasPrice, ETHER)})`,
    ),
    ...(priorityFee === undefined
      ? []
      : [row('priority fee', `${formatAmount(priorityFee, ETHER)} per gas`)]),
    row('nonce', String(nonce)),
    row('encoding', TYPE_NAMES[type]),
    ...(accessed.length === 0 ? [] : [listRow('access list', accessed)]),
  ];
}

export const personalMessageDetails = ({ message }: MessageInput): readonly Detail[] =>
  contentRows(Buffer.from(decodePersonalMessage(message)));

const lines = (values: Values): readonly string[] => [...values].map((entry) => entry.join(': '));

export function typedDataDetails({ message: signed, preimage }: MessageInput): readonly Detail[] {
  const typed = decodeTypedData(signed, preimage);
  const { signatures, domain, message } = typed;
  const permit = decodeTokenPermit(typed);
  return [
    listRow('domain', lines(domain)),
    listRow('types', signatures),
    listRow('values', lines(message)),
    ...(permit === undefined ? [] : [erc20Row(permit)]),
  ];
}
