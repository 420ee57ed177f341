/** Checks of the events that each host's watcher received, across all its connections. */
import { all, type History, type Operation } from '../history.ts';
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

export const watchOnce: Check = function* (history) {
  const writes = filesOf(history).flatMap((file) => file.writes);
  const copied = new Set(writes.filter((one) => one.mayHaveCopies).map(({ value }) => value));
  for (const events of streamsOf(history).values()) {
    const puts = events.filter(({ input }) => input.value !== null);
    for (const [first, ...repeats] of groups(puts, ({ input }) => input.value)) {
      for (const repeat of repeats) {
        const { value, version } = repeat.input;
        const earlier = events.slice(0, events.indexOf(repeat)).map(({ input }) => input);
        const highest = Math.max(...earlier.map((one) => one.version));
        // Events do not show which of several versions with the highest number was the latest.
        const becomesLatest =
          version >= highest &&
          earlier.some((one) => one.version === highest && one.value !== value);
        if (copied.has(value) && becomesLatest) continue;
        const attempts = writes.find((one) => one.value === value)?.attempts ?? [];
        yield contradiction(`the watcher saw ${value} twice`, first!, repeat, ...attempts);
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
