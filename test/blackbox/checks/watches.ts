/** Checks of the events that each host's watcher received, across all its connections. */
import { all, type History, type Input, type Operation } from '../history.ts';
import { type Check, contradiction, groups } from './check.ts';
import { excerpt, filesOf } from './file-model.ts';

const streamOf = (op: Operation<'watch-event' | 'final-file'>): string =>
  `${op.host} ${op.input.address}`;

const streamsOf = (history: History): Map<string, Operation<'watch-event'>[]> =>
  Map.groupBy(all(history, 'watch-event'), streamOf);

export const watchComplete: Check = function* (history) {
  const watched = new Set(all(history, 'watch-end').map(({ host }) => host));
  const streams = streamsOf(history);
  for (const { writes, finals } of filesOf(history)) {
    // A deletion is identified only by its number, which can differ between its copies.
    const areNumbersFixed = !writes.some((one) => one.value === null && one.mayHaveCopies);
    for (const final of finals.filter(({ host }) => watched.has(host))) {
      const events = (streams.get(streamOf(final)) ?? []).map(({ input }) => input);
      const missed = excerpt(
        final,
        ({ value, version }) =>
          !events.some(
            (event) =>
              event.value === value &&
              (value !== null || !areNumbersFixed || event.version === version),
          ),
      );
      if (missed.input.versions.length > 0)
        yield contradiction('the watcher missed these versions', missed);
    }
  }
};

/** Identifies an event's write. A deletion has no value, and a purge marker may have neither. */
const writeOf = ({ value, writeId }: Input<'watch-event'>): string | undefined => value ?? writeId;

export const watchOnce: Check = function* (history) {
  const writes = filesOf(history).flatMap((file) => file.writes);
  for (const events of streamsOf(history).values()) {
    const identified = events.filter(({ input }) => writeOf(input) !== undefined);
    for (const [first, ...repeats] of groups(identified, ({ input }) => writeOf(input))) {
      for (const repeat of repeats) {
        const { address, value, version } = repeat.input;
        const earlier = events.slice(0, events.indexOf(repeat)).map(({ input }) => input);
        const highest = Math.max(...earlier.map((one) => one.version));
        // Events do not show which of several versions with the highest number was the latest.
        const becomesLatest =
          version >= highest &&
          earlier.some((one) => one.version === highest && writeOf(one) !== writeOf(repeat.input));
        // A `writeId` is opaque, so it could belong to any deletion at the address.
        const sources = writes.filter((one) => one.address === address && one.value === value);
        if (sources.some((one) => one.mayHaveCopies) && becomesLatest) continue;
        const attempts = sources.flatMap((one) => one.attempts);
        yield contradiction(
          `the watcher saw ${value ?? 'a deletion'} twice`,
          first!,
          repeat,
          ...attempts,
        );
      }
    }
  }
};

export const watchOrder: Check = function* (history) {
  for (const events of streamsOf(history).values()) {
    const latest = events.filter(({ input }) => input.event !== 'conflict');
    for (const [i, op] of latest.entries()) {
      const previous = latest[i - 1];
      if (previous && previous.input.version > op.input.version) {
        yield contradiction('the watcher went back to an older version', previous, op);
      }
    }
  }
};
