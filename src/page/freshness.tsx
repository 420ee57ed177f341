/**
 * Shows the age of the oldest data on the page, with a button that reloads all of it.
 * @module
 */
import type { JSX } from 'preact';
import { Age, type Cluster, useTicks } from './cluster.tsx';

export function Freshness(props: {
  readonly cluster: Cluster;
  /** When the overview was received, in the time of `Date.now()`. */
  readonly overviewAt: number;
}): JSX.Element {
  useTicks();
  const { queries, isLost, reload } = props.cluster;
  const results = [...queries].flatMap(({ state }) => (state.at === undefined ? [] : state));
  const at = Math.min(props.overviewAt, ...results.flatMap((result) => result.at ?? []));
  const isOld = isLost || results.some(({ error }) => error !== undefined);
  return (
    <p class="freshness">
      <small class={isOld ? 'state warn' : ''}>
        {isOld ? 'Old data, last updated' : 'Updated'} <Age at={at} />
      </small>{' '}
      <button type="button" class="small" onClick={reload}>
        Reload
      </button>
    </p>
  );
}
