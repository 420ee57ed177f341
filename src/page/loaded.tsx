/**
 * Shows the result of a query, or why there is none: it is loading, has failed, or is hidden by the
 * caller's permissions.
 * @module
 */
import type { ComponentChildren, JSX } from 'preact';
import { BzzzError } from '../base/errors.ts';
import { Age } from './age.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { errorText } from './labels.ts';
import { isAnswer, missingScope, type QueryState } from './query.ts';
import { TextWithCode } from './text.tsx';

/**
 * Renders the result of a query, a placeholder, or the reason why there is no result. If a refresh
 * failed, it keeps the last result and marks it as old.
 */
export function Loaded<T>(props: {
  readonly query: QueryState<T>;
  readonly children: (value: T) => ComponentChildren;
}): JSX.Element {
  const { isLost } = useCluster();
  const { value, error, at } = props.query;
  if (value === undefined) {
    if (error === undefined) return <p class="empty loading">Loading…</p>;
    return <Failure error={error} isUnknown={!isAnswer(error)} />;
  }
  return (
    <>
      {/* While the daemon is unreachable, the page has one such notice for everything. */}
      {error !== undefined && at !== undefined && !isLost && (
        <p class="notice">
          <span class="name">
            This data is old: it was last updated <Age at={at} />.
          </span>{' '}
          The latest update failed: <TextWithCode of={errorText(error)} />. Retrying…
        </p>
      )}
      {props.children(value)}
    </>
  );
}

/** Takes the place of data that the caller may not read, so that it is not mistaken for none. */
export const Hidden = ({ what }: { readonly what: string }): JSX.Element => (
  <p class="empty">Your permissions hide {what}.</p>
);

export function Failure(props: {
  readonly error: unknown;
  /** Whether the error left a query without an answer, so that it is being retried. */
  readonly isUnknown?: boolean;
}): JSX.Element {
  const { error } = props;
  const scope = missingScope(error);
  const { why, hint = '' } = error instanceof BzzzError ? error : {};
  const { user } = useCluster().overview;
  const command = /`(bzzz (?:token create|user edit) [^`]+)`/.exec(hint)?.[1];
  return (
    <div class="notice" role="alert">
      <p class="name">
        {scope ? (
          user ? (
            'You have no permission for this'
          ) : (
            `Your API token lacks the ${scope} scope`
          )
        ) : (
          <>
            Error: <TextWithCode of={errorText(error)} />
          </>
        )}
      </p>
      {why && (
        <p class="soft">
          Reason: <TextWithCode of={why} />
        </p>
      )}
      {props.isUnknown && <p class="soft">This data is unknown until a retry succeeds.</p>}
      {command && (
        <>
          <p class="soft">
            {user
              ? 'Ask an administrator to run:'
              : 'Create another token on the host, and use it in a new tab:'}
          </p>
          <Command text={command} />
        </>
      )}
    </div>
  );
}
