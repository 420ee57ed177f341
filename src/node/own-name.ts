/**
 * Chooses the name that this host announces. An explicit `node.name` setting wins. Otherwise the
 * name in the roster applies, because `bzzz init --node-name` records a name there without changing
 * any setting. If the system's host name has changed since the first start, the new host name is
 * used.
 * @module
 */
import { equalBytes, utf8Bytes } from '../base/bytes.ts';
import type { KeyValue } from '../base/ports.ts';
import { type EffectiveConfig, isGiven } from '../config/config.ts';

const KEY = 'host-name';

/**
 * @param store remembers the system's host name at the first start.
 * @param admittedAs the name in the roster, if any.
 */
export async function ownName(
  effective: Pick<EffectiveConfig, 'config' | 'origins'>,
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
