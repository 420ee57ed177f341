/**
 * The Preact hook with which a view loads data, and keeps it up to date.
 * @module
 */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useCluster } from './cluster.tsx';
import { QueryRunner, type QueryState } from './query.ts';

export interface Query<T> extends QueryState<T> {
  readonly reload: () => void;
}

/** The `revision` of a query that is too expensive to repeat with every overview. */
export const ON_DEMAND = Symbol('on demand');

/**
 * Runs `load`, and again with every new overview, after a failure, and when the user presses Reload.
 * The previous result stays on screen until the next one arrives.
 * @param key identifies the data. A new key discards the previous result.
 * @param revision if given, `load` runs when it changes, instead of with every overview.
 */
export function useQuery<T>(key: string, load: () => Promise<T>, revision?: unknown): Query<T> {
  const { overview, queries, isLost } = useCluster();
  const [, render] = useState({});
  const latest = useRef({ key, load });
  latest.current = { key, load };
  const runner = useMemo(() => {
    // A timer may fire between the rendering of a new key and the cleanup of its old runner.
    const loadLatest = () => (latest.current.key === key ? latest.current.load : load)();
    return new QueryRunner(loadLatest, () => render({}));
  }, [key]);
  useEffect(() => {
    queries.add(runner);
    return () => {
      queries.delete(runner);
      runner.stop();
    };
  }, [runner]);
  const followsOverview = revision === undefined;
  const inputs = {
    // Other permissions, or another host, give other results.
    reload: [runner, JSON.stringify([overview.user, overview.self]), followsOverview || revision],
    refresh: [followsOverview && overview.at, isLost],
  };
  const previous = useRef<typeof inputs>(undefined);
  useEffect(() => {
    const isNew = inputs.reload.some((input, i) => input !== previous.current?.reload[i]);
    previous.current = inputs;
    if (isNew) runner.reload();
    else if (!isLost) runner.refresh();
  }, [...inputs.reload, ...inputs.refresh]);
  return { ...runner.state, reload: runner.reload };
}
