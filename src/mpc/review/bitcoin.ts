/**
 * Shows a Bitcoin transaction to the approver, from the same fields that the rules check.
 * @module
 */
import { BTC, formatAmount } from '../../formats/amounts.ts';
import { formatList } from '../../formats/display-text.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import { textsOf } from '../policy/formats/limit.ts';
import { type Detail, listRow, row } from './detail.ts';

export function bitcoinDetails({ fields }: ParsedMessage): readonly Detail[] {
  const { network, inputs, ownInputs } = fields;
  const warning = `the requester says that this is ${network}, but the signatures are valid on any network that has these coins`;
  return [
    listRow('pays', textsOf(fields.actions), '(only the fee)'),
    row('fee', formatAmount(BigInt(String(fields.fee)), BTC)),
    listRow('change', textsOf(fields.change)),
    ...(network === 'mainnet' ? [] : [row('warning', warning)]),
    row('inputs', `${ownInputs} of ${inputs} to be signed`),
    // A sweep has hundreds, which would push the recipients off the screen.
    row('input paths', formatList(textsOf(fields.inputPaths))),
    row('txid', String(fields.txid)),
  ];
}
