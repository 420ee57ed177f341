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

/** Returns undefined for any other address. @throws INVALID_ADDRESS if it is malformed. */
export function asResultAddress(text: string): ResultAddress | undefined {
  const parsed = parseConcrete(text);
  const known = parseProtocolAddress(parsed);
  const { temporal } = parsed;
  if (known?.record !== 'result' || !['latest', 'pin'].includes(temporal.form)) return undefined;
  return {
    address: series(parsed),
    cluster: known.cluster,
    requestId: known.requestId as RequestId,
    pin: temporal.form === 'pin' ? temporal.cid : undefined,
  };
}

/** @throws INVALID_ADDRESS. */
export function parseResultAddress(text: string): ResultAddress {
  const parsed = asResultAddress(text);
  if (parsed !== undefined) return parsed;
  throw new BzzzError('INVALID_ADDRESS', `${text} is not the address of a signature`, {
    hint: 'specify the address that signing returned, such as ucxl://mpc:sign@CLUSTER:REQUEST/result',
  });
}
