/**
 * The name that this host announces. The setting counts if the operator gave one. Otherwise it is
 * the host name; but `bzzz init --node-name` names a host without setting anything for the daemon,
 * so the name in the roster holds until the host name changes.
 * @module
 */
import { equalBytes, utf8Bytes } from '../base/bytes.ts';
import type { KeyValue } from '../base/ports.ts';
import { type Effective, isGiven } from '../config/config.ts';

const KEY = 'host-name';

/**
 * @param store keeps the host name of the first start.
 * @param admittedAs the name in the roster, if there is one.
 */
export async function ownName(
  effective: Pick<Effective, 'config' | 'origins'>,
  store: KeyValue,
  admittedAs: string | undefined,
): Promise<string> {
  const { nodeName } = effective.config;
  if (isGiven(effective, 'nodeName')) return nodeName;
  const first = await store.get(KEY);
  if (first === undefined) await store.put(KEY, utf8Bytes(nodeName));
  const isSame = first === undefined || equalBytes(first, utf8Bytes(nodeName));
  return isSame ? (admittedAs ?? nodeName) : nodeName;
}
