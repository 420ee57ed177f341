/** Groups a history by address, and combines the attempts of each write into one operation. */
import {
  all,
  type History,
  LIBRARY,
  type Operation,
  type Success,
  successes,
  type Version,
  type WriteRequest,
} from '../history.ts';
import { groups } from './check.ts';

export interface Write extends WriteRequest {
  readonly attempts: readonly Operation<'write'>[];
  readonly acks: readonly Success<'write'>[];
  readonly begin: number;
  /** Infinite if an attempt got no response. */
  readonly end: number;
  readonly isConditional: boolean;
  /** An unconditional write with default options, which needs a quorum. */
  readonly isDefault: boolean;
  /** Whether two hosts may each have stored it, perhaps with different version numbers. */
  readonly mayHaveCopies: boolean;
}

export interface File {
  readonly address: string;
  readonly writes: readonly Write[];
  readonly reads: readonly Success<'read'>[];
  readonly purges: readonly Operation<'purge'>[];
  readonly finals: readonly Operation<'final-file'>[];
  readonly isOnlyConditional: boolean;
}

function writeOf(attempts: Operation<'write'>[]): Write {
  attempts.sort((a, b) => a.begin - b.begin);
  const { input, begin } = attempts[0]!;
  const isConditional = input.ifVersion !== undefined;
  const hosts = new Set(attempts.filter((op) => op.result !== 'failed').map((op) => op.host));
  const isOpen = attempts.some((op) => op.result !== 'ok' && op.code === 'NO_RESPONSE');
  return {
    ...input,
    attempts,
    acks: attempts.filter((op) => op.result === 'ok'),
    begin,
    end: isOpen ? Infinity : Math.max(...attempts.map((op) => op.end)),
    isConditional,
    isDefault: !isConditional && input.ack === undefined,
    mayHaveCopies: !isConditional && (hosts.size > 1 || hosts.has(LIBRARY)),
  };
}

export function filesOf(history: History): File[] {
  const withAddress = (['write', 'read', 'purge', 'final-file'] as const).flatMap((kind) =>
    all(history, kind),
  );
  return groups(withAddress, (op) => op.input.address).map((operations) => {
    const part = { ...history, operations };
    const writes = groups(all(part, 'write'), (op) => op.input.key).map(writeOf);
    return {
      address: operations[0]!.input.address,
      writes,
      reads: successes(part, 'read'),
      purges: all(part, 'purge'),
      finals: all(part, 'final-file'),
      isOnlyConditional: writes.every((write) => write.isConditional),
    };
  });
}

/** The versions of the winning branch that are neither ancestors nor descendants of `loser`. */
export function displacingBranch(versions: readonly Version[], loser: Version): Version[] {
  const ancestors = new Set(loser.parents);
  const descendants = new Set([loser.id]);
  const ascending = versions.toSorted((a, b) => a.version - b.version);
  for (const { id, parents } of ascending) {
    if (parents.some((parent) => descendants.has(parent))) descendants.add(id);
  }
  for (const { id, parents } of ascending.toReversed()) {
    if (ancestors.has(id)) for (const parent of parents) ancestors.add(parent);
  }
  return versions.filter(
    ({ id, isSibling }) => !isSibling && !ancestors.has(id) && !descendants.has(id),
  );
}

/** Reduces a final view to the versions that a contradiction is about. */
export const excerpt = (
  final: Operation<'final-file'>,
  isRelevant: (version: Version) => boolean,
): Operation<'final-file'> => ({
  ...final,
  input: { ...final.input, versions: final.input.versions.filter(isRelevant) },
});
