/**
 * Parses the address of a signature.
 * @module
 */
import type { RequestId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { series } from './address.ts';
import { parseConcrete } from './parse.ts';
import { parseProtocolAddress } from './protocol-addresses.ts';

export interface ResultAddress {
  /** In canonical form, without a selector. */
  readonly address: string;
  readonly cluster: string;
  readonly requestId: RequestId;
  /** Selects one record, if the request was signed more than once. */
  readonly pin: string | undefined;
}

/** @throws INVALID_ADDRESS. */
export function parseResultAddress(text: string): ResultAddress {
  const parsed = parseConcrete(text);
  const known = parseProtocolAddress(parsed);
  const { temporal } = parsed;
  if (known?.record !== 'result' || (temporal.form !== 'latest' && temporal.form !== 'pin')) {
    throw new BzzzError('INVALID_ADDRESS', `${text} is not the address of a signature`, {
      hint: 'specify the address that signing returned, such as ucxl://mpc:sign@CLUSTER:REQUEST/result',
    });
  }
  return {
    address: series(parsed),
    cluster: known.cluster,
    requestId: known.requestId as RequestId,
    pin: temporal.form === 'pin' ? temporal.cid : undefined,
  };
}
