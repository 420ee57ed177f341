/** Checks of what the response to a write promises. */
import { all, type Operation, successes, type Version } from '../history.ts';
import { type Check, contradiction, disagreements, groups } from './check.ts';
import { displacingBranch, excerpt, filesOf, type Write } from './file-model.ts';

const isConflict = (op: Operation): boolean => op.result === 'failed' && op.code === 'CONFLICT';

export const writeDurable: Check = function* (history) {
  for (const { writes, finals } of filesOf(history)) {
    for (const {
      key,
      value,
      acks: [ack],
      mayHaveCopies,
    } of writes) {
      if (!ack) continue;
      const hasNumber = ({ version }: Version): boolean => version === ack.output.version;
      const isIt = (one: Version): boolean =>
        one.value === value && (mayHaveCopies || hasNumber(one));
      const final = finals.find(({ input }) => !input.versions.some(isIt));
      if (final)
        yield contradiction(`${key} is missing from the history`, ack, excerpt(final, hasNumber));
    }
  }
  for (const op of all(history, 'earlier-file')) {
    const { before, now } = op.input;
    if (before.version !== now.version || before.value !== now.value) {
      yield contradiction('a file changed although nobody wrote it', op);
    }
  }
};

export const dataKept: Check = function* (history) {
  for (const op of all(history, 'earlier-data')) {
    if (op.result === 'ok' && op.output === op.input.expected) continue;
    yield contradiction(`an earlier ${op.input.what} is lost, changed or unavailable`, op);
  }
};

/** Whether a host stored the winner of a tie again, when it refused a conditional write. */
function breaksTie(one: Version, versions: readonly Version[], writes: readonly Write[]): boolean {
  const number = one.version - 1;
  const tied = versions.filter(({ id, version }) => version === number && one.parents.includes(id));
  return (
    one.parents.length > 1 &&
    tied.some(({ value }) => value === one.value) &&
    writes.some(({ ifVersion }) => ifVersion === number)
  );
}

export const writeOnce: Check = function* (history) {
  for (const { writes, purges, finals } of filesOf(history)) {
    for (const sameValue of groups(writes, ({ value }) => value)) {
      const { value } = sameValue[0]!;
      const possible = sameValue.filter(({ attempts }) =>
        attempts.some((op) => op.result !== 'failed'),
      );
      const limit = value === null ? possible.length + purges.length : 1;
      const final = finals
        .map((op) =>
          excerpt(op, (one) => one.value === value && !breaksTie(one, op.input.versions, writes)),
        )
        .find(({ input }) => input.versions.length > limit);
      if (!final) continue;
      yield contradiction(
        `${value ?? 'a deletion'} appears twice in the history`,
        final,
        ...possible.flatMap(({ attempts }) => attempts),
      );
    }
  }
};

export const retryResult: Check = function* (history) {
  for (const write of filesOf(history).flatMap(({ writes }) => writes)) {
    const [first, ...retries] = write.attempts;
    const isKnownToRetries =
      write.isDefault && first!.result === 'ok' && retries.every((op) => op.begin > first!.end);
    if (write.mayHaveCopies && !isKnownToRetries) continue;
    if (new Set(write.acks.map(({ output }) => output.version)).size > 1) {
      yield contradiction(`${write.key} got different version numbers`, ...write.attempts);
    }
  }
};

export const refusalFinal: Check = function* (history) {
  for (const { writes, finals } of filesOf(history)) {
    // A CONFLICT that an unconditional write may have caused says nothing about other attempts.
    const decidesAllAttempts = (op: Operation): boolean =>
      isConflict(op) && writes.every((other) => other.isConditional || other.begin > op.end);
    for (const { key, value, attempts, acks, isConditional } of writes) {
      const isRefused =
        (isConditional && attempts.some(decidesAllAttempts)) ||
        attempts.every((op) => op.result === 'failed');
      if (!isRefused) continue;
      const stored = finals
        .map((op) => excerpt(op, (one) => value !== null && one.value === value))
        .filter(({ input }) => input.versions.length > 0);
      if (acks.length + stored.length === 0) continue;
      yield contradiction(
        `${key} was refused, but also applied`,
        ...attempts,
        ...stored.slice(0, 1),
      );
    }
  }
};

export const conditionalExclusive: Check = function* (history) {
  const acks = successes(history, 'write').filter(({ input }) => input.ifVersion !== undefined);
  for (const ack of acks) {
    if (ack.output.version !== ack.input.ifVersion! + 1) {
      yield contradiction('a conditional write did not get the next version number', ack);
    }
  }
  for (const pair of disagreements(
    acks,
    ({ input }) => `${input.address} ${input.ifVersion}`,
    ({ input }) => input.key,
  )) {
    yield contradiction('two conditional writes replaced the same version', ...pair);
  }
};

export const conditionalFinal: Check = function* (history) {
  for (const { writes, finals } of filesOf(history)) {
    for (const {
      key,
      value,
      begin,
      acks: [ack],
      isConditional,
    } of writes) {
      if (!isConditional || !ack) continue;
      const precedes = (other: Write): boolean =>
        other.end < begin && other.isDefault && other.attempts.every((op) => op.result === 'ok');
      const mayDisplace = (one: Version): boolean =>
        writes.some(
          (other) => other.value === one.value && !other.isConditional && !precedes(other),
        );
      const hasNumber = ({ version }: Version): boolean => version === ack.output.version;
      const view = finals.find(
        ({ input: { versions } }) =>
          !versions
            .filter((one) => hasNumber(one) && one.value === value)
            .some((own) => !own.isSibling || displacingBranch(versions, own).some(mayDisplace)),
      );
      if (!view) continue;
      const final = excerpt(view, hasNumber);
      const rivals = writes.filter(
        (other) =>
          other.key !== key &&
          other.ifVersion === ack.input.ifVersion &&
          final.input.versions.some((one) => one.value === other.value),
      );
      yield contradiction(
        `the acknowledged conditional write ${key} was displaced`,
        ack,
        final,
        ...rivals.flatMap(({ attempts }) => attempts),
      );
    }
  }
};

export const conditionalLinear: Check = function* (history) {
  for (const { address, reads, finals, isOnlyConditional } of filesOf(history)) {
    if (!isOnlyConditional) continue;
    const conflict =
      finals
        .map((op) => excerpt(op, (one) => one.isSibling))
        .find(({ input }) => input.versions.length > 0) ??
      reads.find(({ output }) => output.conflicts > 0);
    if (conflict) yield contradiction(`${address} has conflicting versions`, conflict);
    for (const pair of disagreements(
      reads,
      (op) => op.output.version,
      (op) => op.output.value,
    )) {
      yield contradiction('one version number had two values', ...pair);
    }
  }
};

/** Clients only name versions that they have seen, so a refusal needs a rival at the next number. */
export const conflictJustified: Check = function* (history) {
  for (const {
    writes,
    finals: [final],
    isOnlyConditional,
  } of filesOf(history)) {
    if (!isOnlyConditional || !final) continue;
    for (const { key, ifVersion, attempts } of writes) {
      const refusal = attempts.find(isConflict);
      if (!refusal) continue;
      const next = excerpt(final, ({ version }) => version === ifVersion! + 1);
      const hasRival = writes.some(
        (other) =>
          other.key !== key &&
          other.ifVersion === ifVersion &&
          other.begin < refusal.end &&
          next.input.versions.some(({ value }) => value === other.value),
      );
      if (!hasRival)
        yield contradiction(`${key} was refused although its condition held`, refusal, next);
    }
  }
};

/** The longest history wins, so the later write must have a higher version number. */
export const quorumOrder: Check = function* (history) {
  const versionOf = ({ acks }: Write): number => Math.max(...acks.map((op) => op.output.version));
  for (const { writes } of filesOf(history)) {
    const ordered = writes.filter(
      ({ acks, isDefault, isConditional }) => acks.length > 0 && (isConditional || isDefault),
    );
    for (const later of ordered) {
      const earlier = ordered.find(
        (one) => one.end < later.begin && versionOf(one) >= versionOf(later),
      );
      if (!earlier) continue;
      yield contradiction(
        `${later.key} did not supersede the earlier ${earlier.key}`,
        ...earlier.attempts,
        ...later.attempts,
      );
    }
  }
};

export const purgeErases: Check = function* (history) {
  const purges = new Map(successes(history, 'purge').map((op) => [op.input.address, op]));
  for (const op of all(history, 'final-content')) {
    const purge = purges.get(op.input.address);
    if (purge && op.input.isReadable) yield contradiction('purged content is readable', purge, op);
    if (!purge && !op.input.isReadable)
      yield contradiction("a purge erased another file's content", op);
  }
  for (const { address, acks } of filesOf(history).flatMap(({ writes }) => writes)) {
    const purge = purges.get(address);
    if (!purge) continue;
    const local = acks.filter(({ host }) => host === purge.host);
    if (local.some((op) => op.end < purge.begin) && local.some((op) => op.begin > purge.end)) {
      yield contradiction('the retry of a purged write succeeded', purge, ...local);
    }
  }
};
