/** Checks of addresses that drop their old versions. */
import { all, type History, type Operation, type Success, successes } from '../history.ts';
import { type Check, contradiction, groups } from './check.ts';

const at = <T extends { input: { address: string } }>(address: string, ops: T[]): T[] =>
  ops.filter(({ input }) => input.address === address);

/** Returns the time after which a request can no longer take effect. */
const settledAt = ({ result, end }: Operation): number => (result === 'unknown' ? Infinity : end);

const excerpt = (op: Success<'kept-history'>, number: number): Operation => ({
  ...op,
  output: { versions: op.output.versions.filter(({ version }) => version === number) },
});

/** A host can drop only versions that it has seen, so the last write survives even with a low number. */
export const keptDurable: Check = function* (history) {
  for (const final of successes(history, 'kept-history').filter(({ input }) => input.isFinal)) {
    const { address } = final.input;
    const { versions } = final.output;
    const requests = [...all(history, 'write'), ...all(history, 'compact')].filter(
      ({ input, result }) => input.address === address && result !== 'failed',
    );
    const keep = Math.min(...requests.map(({ input }) => input.keep ?? Infinity));
    for (const ack of at(address, successes(history, 'write'))) {
      const { key, value } = ack.input;
      if (versions.some((one) => one.value === value)) continue;
      const later = requests.filter(
        (op) => settledAt(op) > ack.begin && !('key' in op.input && op.input.key === key),
      );
      const latest = Math.max(...versions.map(({ version }) => version));
      if (later.length > 0 && ack.output.version <= latest - keep) continue;
      const text = `${key} is missing, although nobody asked to drop it`;
      yield contradiction(text, ack, excerpt(final, ack.output.version));
    }
  }
};

/** The responses that show that their host has dropped the versions before `first`. */
function dropsOf(history: History, address: string): { op: Operation; first: number }[] {
  return [
    ...at(address, successes(history, 'compact')).map((op) => ({ op, first: op.output.first })),
    ...at(address, successes(history, 'write')).map((op) => ({
      op,
      first: op.output.version + 1 - (op.input.keep ?? Infinity),
    })),
    ...at(address, successes(history, 'kept-history'))
      .filter(({ input, output }) => !input.isFinal && output.versions.length > 0)
      .map((op) => ({ op, first: Math.min(...op.output.versions.map(({ version }) => version)) })),
  ];
}

export const droppedFinal: Check = function* (history) {
  for (const views of groups(successes(history, 'kept-history'), ({ input }) => input.address)) {
    const { address } = views[0]!.input;
    const drops = dropsOf(history, address);
    // Any other write may have been unknown to the host that dropped its predecessors.
    const acks = at(address, successes(history, 'write')).filter(({ input }) => !input.ack);
    const acksByValue = new Map(acks.map((op) => [op.input.value, op]));
    for (const view of views) {
      const earlier = drops.filter(
        ({ op }) => op.end < view.begin && (view.input.isFinal || op.host === view.host),
      );
      for (const { version, value } of view.output.versions) {
        const ackedAt = acksByValue.get(value)?.end ?? Infinity;
        const drop = earlier.find(({ op, first }) => version < first && ackedAt < op.begin);
        if (!drop) continue;
        const text = `the dropped version ${version} is in the history`;
        yield contradiction(text, drop.op, excerpt(view, version));
        break;
      }
    }
  }
};

/** After a change of hosts, events may repeat. */
export const watchLagged: Check = function* (history) {
  for (const events of groups(all(history, 'kept-event'), ({ input }) => input.address)) {
    let highest: Operation<'kept-event'> | undefined;
    for (const op of events) {
      const { version, lagged } = op.input;
      const seen = highest?.input.version ?? 0;
      if (version > seen + 1 && !lagged) {
        const text = 'a watcher skipped versions, and was not told';
        yield contradiction(text, ...(highest ? [highest] : []), op);
      }
      if (version > seen) highest = op;
    }
  }
};
