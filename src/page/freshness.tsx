/**
 * Tells the user how current the page is: the age of its data, and why it is not being updated.
 * @module
 */
import type { JSX } from 'preact';
import { BzzzError } from '../base/errors.ts';
import { Age, useTicks } from './age.tsx';
import type { Cluster } from './cluster.tsx';
import { errorText } from './labels.ts';
import { TextWithCode } from './text.tsx';
import { isLocalServer } from './token.ts';

/** Shows the age of the oldest data on the page, with a button that reloads all of it. */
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

/** Names the end of the connection that failed. With `bzzz ui`, there are two. */
function causeText(error: unknown): string {
  const isKnown = error instanceof BzzzError;
  if (isKnown && error.code === 'DAEMON_UNREACHABLE') {
    if (isLocalServer() && error.message.startsWith(location.origin))
      return '`bzzz ui` is not responding. If it was stopped, run it again and open the new URL that it prints.';
    if ('socket' in error.details)
      return `The daemon is not running, or cannot be reached at ${error.details.socket}.`;
  }
  return `Error: ${errorText(error)}${isKnown && error.why ? `: ${error.why}` : ''}.`;
}

export function ConnectionLost(props: {
  readonly error: unknown;
  /** Whether the page still shows what it received earlier. */
  readonly hasData: boolean;
}): JSX.Element {
  return (
    <div class="notice" role="alert">
      <p class="name">
        {props.hasData && 'Everything below is old. '}The current state of the cluster is unknown.
      </p>
      <p>
        <TextWithCode of={causeText(props.error)} /> This page keeps retrying.
      </p>
    </div>
  );
}
