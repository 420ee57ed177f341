/**
 * Linearizability of registers: addresses with only conditional writes, or only default writes.
 *
 * Every read names the write that it returns, so no search is needed (Gibbons and Korach, "Testing
 * shared memories"). Group each write with its reads. A linearization keeps each group together, so
 * it exists unless two groups must each precede the other. A write with an unknown outcome has no
 * end, so it may take effect at any later time, until a read returns it.
 */
import type { Operation, Value } from '../history.ts';
import { type Check, contradiction } from './check.ts';
import { type File, filesOf } from './file-model.ts';

/** The operations that wrote or returned one version. */
interface Group {
  readonly version: number;
  /** The version had taken effect when this operation ended. */
  firstToEnd?: Operation;
  /** The version was the latest at some time after this operation began. */
  lastToBegin?: Operation;
}

const isRegister = ({ writes, purges, isOnlyConditional }: File): boolean =>
  purges.length === 0 && (isOnlyConditional || writes.every(({ isDefault }) => isDefault));

/** Two hosts can number a retried write differently. Each number then takes effect separately. */
function groupsOf({ writes, reads, finals }: File): Group[] {
  const groups = new Map<string, Group>();
  function add(version: number, value: Value, began: Operation | undefined, ended: Operation) {
    const group = groups.get(`${version} ${value}`) ?? { version };
    groups.set(`${version} ${value}`, group);
    if (ended.end < (group.firstToEnd?.end ?? Infinity)) group.firstToEnd = ended;
    if (began && began.begin > (group.lastToBegin?.begin ?? -Infinity)) group.lastToBegin = began;
  }
  for (const { value, attempts, acks } of writes) {
    for (const ack of acks) add(ack.output.version, value, attempts[0], ack);
  }
  for (const read of reads.filter(({ input }) => input.consistent)) {
    const { version, value, conflicts } = read.output;
    const isTied = finals.some(({ input }) =>
      input.versions.some((one) => one.version === version && one.isSibling),
    );
    // Among versions with one number, two deletions or two copies of a write look the same.
    const isAmbiguous =
      (conflicts > 0 || isTied) &&
      (value === null || writes.some((one) => one.value === value && one.mayHaveCopies));
    add(version, value, isAmbiguous ? undefined : read, read);
  }
  return [...groups.values()];
}

const precedes = ({ firstToEnd }: Group, { lastToBegin }: Group): boolean =>
  firstToEnd !== undefined && lastToBegin !== undefined && firstToEnd.end < lastToBegin.begin;

export const readLinearizable: Check = function* (history) {
  for (const file of filesOf(history).filter(isRegister)) {
    const groups = groupsOf(file).sort((a, b) => a.version - b.version);
    for (const [i, lower] of groups.entries()) {
      for (const higher of groups.slice(i + 1)) {
        if (!precedes(higher, lower)) continue;
        const later = lower.lastToBegin!;
        // The highest version wins, and nothing precedes the initial state.
        if (lower.version < higher.version && later.kind === 'read') {
          yield contradiction('a read went back to an older version', higher.firstToEnd!, later);
        } else if (precedes(lower, higher)) {
          const involved = [lower.firstToEnd!, higher.lastToBegin!, higher.firstToEnd!, later];
          yield contradiction('two writes each took effect after the other', ...new Set(involved));
        }
      }
    }
  }
};
