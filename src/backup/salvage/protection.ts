/**
 * Checks the salvaged recovery list. A missing row reads as an empty list, which would turn the
 * protection of every key off.
 * @module
 */
import { truncatedList } from '../../base/counted.ts';
import type { KeyValue } from '../../base/ports.ts';
import {
  markListLost,
  RECOVERY_TABLE,
  readRecoveryList,
  unprotectedAmong,
} from '../../mpc/protection/protection.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import { unlessCorrupt } from './unless-corrupt.ts';

const SET_LIST = 'start the daemon, then run `bzzz recovery set FILE` with your own list';

/**
 * @param mayHaveHadList whether the host has left a marker of a list.
 * @param keys the keys that this host holds.
 * @returns warnings. There is always one, because a recent change can be lost without a trace.
 */
export async function checkRecoveryList(
  root: KeyValue,
  mayHaveHadList: boolean,
  keys: readonly KeyInfo[],
): Promise<string[]> {
  const table = root.sub(RECOVERY_TABLE);
  const rows = await Array.fromAsync(table.entries());
  const list = await unlessCorrupt(() => readRecoveryList(rows));
  if (list?.length) {
    const names = unprotectedAmong(keys, rows).map(({ name }) => name);
    const effect = names.length > 0 ? `, and does not protect ${truncatedList(names, 5)}` : '';
    return [`the recovery list may be outdated${effect}; ${SET_LIST}`];
  }
  if (rows.length === 0 && !mayHaveHadList)
    return [`no recovery list was found; if this host had one, ${SET_LIST}`];
  await markListLost(table);
  return [
    `the recovery list is lost, so this host's keys are disabled; ${SET_LIST}, or \`bzzz recovery clear\` to continue without one`,
  ];
}
