/** Checks of what reads and histories return. */
import { all, LIBRARY, successes } from '../history.ts';
import { type Check, contradiction, disagreements } from './check.ts';
import { excerpt, filesOf } from './file-model.ts';

export const readValid: Check = function* (history) {
  const losses = all(history, 'fault').filter(({ input }) => input.fault === 'loss');
  for (const { writes, reads, purges, finals } of filesOf(history)) {
    const sources = [...writes, ...purges.map(({ begin }) => ({ begin, value: null }))];
    for (const read of reads) {
      const { version, value, matchesHash } = read.output;
      if (!matchesHash) yield contradiction('the content does not match its hash', read);
      if (version > 0 && !sources.some((one) => one.value === value && one.begin < read.end)) {
        yield contradiction('a read returned a value that nobody had written there', read);
      }
      const final = finals.find(({ input }) => !input.versions.some((one) => one.value === value));
      // A stale read can return an unacknowledged write that is then lost with its only host.
      const mayBeLost = !read.input.consistent && losses.some(({ host }) => host === read.host);
      if (version > 0 && final && !mayBeLost) {
        yield contradiction(
          'a value was read, but is not in the history',
          read,
          excerpt(final, (one) => one.version === version),
        );
      }
    }
    for (const final of finals) {
      const foreign = excerpt(final, ({ value }) => !sources.some((one) => one.value === value));
      if (foreign.input.versions.length > 0)
        yield contradiction('nobody wrote this version', foreign);
    }
  }
};

export const readMonotonic: Check = function* (history) {
  for (const { writes, reads } of filesOf(history)) {
    const seen = [...reads, ...writes.flatMap(({ acks }) => acks)];
    for (const read of reads.filter(({ host }) => host !== LIBRARY)) {
      const newer = seen.find(
        (op) =>
          op.host === read.host && op.end < read.begin && op.output.version > read.output.version,
      );
      if (newer) yield contradiction(`${read.host} went back to an older version`, newer, read);
    }
  }
};

export const readConsistent: Check = function* (history) {
  for (const { writes, reads } of filesOf(history)) {
    for (const read of reads.filter(({ input }) => input.consistent)) {
      const { version, value, conflicts } = read.output;
      const missed = writes.flatMap((write) =>
        write.acks.filter(({ end, output }) => {
          if (end >= read.begin || !(write.isConditional || write.isDefault)) return false;
          if (output.version !== version) return output.version > version;
          // Of two concurrent default writes, either may win.
          if (write.isDefault && writes.some((one) => one.isDefault && one.value === value))
            return false;
          // A rival with the same number is a conflict, unless it supersedes another copy.
          return value !== write.value && conflicts === 0 && !write.mayHaveCopies;
        }),
      );
      if (missed[0])
        yield contradiction('a consistent read missed an acknowledged write', missed[0], read);
    }
  }
};

export const staleReported: Check = function* (history) {
  for (const { writes, reads } of filesOf(history)) {
    for (const read of reads.filter(({ input }) => input.isHostPaused && !input.consistent)) {
      const { version, stale } = read.output;
      // NOT_FOUND has no `stale` field.
      if (stale || version === 0) continue;
      const missed = writes
        .flatMap(({ acks }) => acks)
        .find(
          ({ end, output }) =>
            end < read.begin && output.ack === 'quorum' && output.version > version,
        );
      if (missed)
        yield contradiction('an outdated read after a pause was not marked stale', missed, read);
    }
  }
};

export const conflictReported: Check = function* (history) {
  for (const { writes, reads, finals } of filesOf(history)) {
    const conflict = reads.find(({ output }) => output.conflicts > 0);
    if (conflict && !history.isMixed && writes.every(({ isDefault }) => isDefault))
      yield contradiction('default writes caused a conflict', conflict);
    // The history hides the second copy of a retried write, so its graph would be incomplete.
    if (writes.some(({ isDefault, mayHaveCopies }) => isDefault || mayHaveCopies)) continue;
    for (const final of finals) {
      const superseded = new Set(final.input.versions.flatMap(({ parents }) => parents));
      const heads = excerpt(final, ({ id }) => !superseded.has(id));
      const expected = Math.max(0, heads.input.versions.length - 1);
      if (final.input.latest.conflicts !== expected) {
        yield contradiction(`the read should report ${expected} conflicting versions`, heads);
      }
    }
  }
};

export const filesConverge: Check = function* (history) {
  const finals = all(history, 'final-file');
  for (const [a, b] of disagreements(
    finals,
    (op) => op.input.address,
    (op) => JSON.stringify(op.input),
  )) {
    const [inA, inB] = [JSON.stringify(a.input), JSON.stringify(b.input)];
    yield contradiction(
      'two hosts disagree after recovery',
      excerpt(a, (one) => !inB.includes(JSON.stringify(one))),
      excerpt(b, (one) => !inA.includes(JSON.stringify(one))),
    );
  }
};

export const historyConsecutive: Check = function* (history) {
  for (const final of all(history, 'final-file')) {
    const { versions, latest } = final.input;
    const line = versions.filter(({ isSibling }) => !isSibling);
    const misplaced = line.find(({ version }, i) => version !== i + 1);
    if (misplaced) {
      yield contradiction(
        'the version numbers are not consecutive',
        excerpt(final, (one) => one === misplaced),
      );
    } else if (latest.version !== line.length || latest.value !== (line.at(-1)?.value ?? null)) {
      yield contradiction(
        'the history does not end with the latest version',
        excerpt(final, (one) => one === line.at(-1)),
      );
    }
  }
};

export const readersOnly: Check = function* (history) {
  for (const read of successes(history, 'decrypt')) {
    for (const write of all(history, 'encrypt')) {
      const { address, reader, value } = write.input;
      if (address !== read.input.address) continue;
      if (read.host !== reader)
        yield contradiction('a host decrypted a file without being a reader', write, read);
      if (read.output.value !== value)
        yield contradiction('the plaintext has changed', write, read);
    }
  }
};
