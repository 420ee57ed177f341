/**
 * Chooses the name that this host announces to other members. The first of these that applies wins:
 *
 * 1. An explicit `node.name` setting.
 * 2. The system's host name, if it has changed since the first start.
 * 3. The name in the roster (the member list), which `bzzz init --node-name` may have set.
 * 4. The system's host name.
 * @module
 */
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import type { KeyValue } from '../../base/ports.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';

export const HOST_NAME_ROW = 'host-name';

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
  const first = await store.get(HOST_NAME_ROW);
  if (first === undefined) await store.put(HOST_NAME_ROW, utf8Bytes(nodeName));
  const isSame = first === undefined || equalBytes(first, utf8Bytes(nodeName));
  return isSame ? (admittedAs ?? nodeName) : nodeName;
}
