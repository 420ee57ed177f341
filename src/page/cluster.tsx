/**
 * Gives the views of the web UI access to the cluster: the latest overview, the caller's
 * permissions, and API queries that keep themselves up to date.
 * @module
 */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { durationText } from '../base/duration-text.ts';
import { BzzzError } from '../base/errors.ts';
import type { Connector } from '../client/types.ts';
import { Command } from './command.tsx';
import { errorText, type NameLookup, type Overview, type User } from './labels.ts';
import type { Ability } from './permissions.ts';
import { isAnswer, QueryRunner, type QueryState } from './query.ts';
import { href, type Route } from './route.ts';
import { Text, TextWithCode } from './text.tsx';

export interface Cluster {
  readonly connector: Connector;
  readonly overview: Overview & { readonly user: User | null };
  readonly nameOf: NameLookup;
  /** Whether the daemon is unreachable. The overview and all results are then old. */
  readonly isLost: boolean;
  readonly may: (ability: Ability) => boolean;
  /** Whether the caller can open a view, or the key, certificate authority or file `id` in it. */
  readonly mayOpen: (view: string, id?: string) => boolean;
  /** Reloads the overview and every query on the page. */
  readonly reload: () => void;
  /** The queries on the page. The header shows the age of the oldest result. */
  readonly queries: Set<QueryRunner<unknown>>;
}

export const ClusterContext = createContext<Cluster | undefined>(undefined);

export function useCluster(): Cluster {
  const cluster = useContext(ClusterContext);
  if (cluster === undefined) throw new Error('a view was rendered before the overview was loaded');
  return cluster;
}

export interface Query<T> extends QueryState<T> {
  readonly reload?: () => void;
}

/** The `revision` of a query that is too expensive to repeat with every overview. */
export const ON_DEMAND = Symbol('on demand');

/**
 * Runs `load`, and again with every new overview, after a failure, and when the user presses Reload.
 * The previous result stays on screen until the next one arrives.
 * @param key identifies the data. A new key discards the previous result.
 * @param revision if given, `load` runs when it changes, instead of with every overview.
 */
export function useQuery<T>(
  key: string,
  load: () => Promise<T>,
  revision?: unknown,
): Query<T> & { readonly reload: () => void } {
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
  const followsOverview = revision === undefined || revision === overview.at;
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

/** Formats the age of data that was received at `at`, and updates it every second. */
export function Age({ at }: { readonly at: number }): JSX.Element {
  useTicks();
  const ms = Date.now() - at;
  const text = ms < 1_500 ? 'just now' : `${durationText(Math.round(ms / 1_000) * 1_000)} ago`;
  return <time dateTime={new Date(at).toISOString()}>{text}</time>;
}

/** Renders the calling component again every second. */
export function useTicks(): void {
  const [, render] = useState({});
  useEffect(() => {
    const timer = setInterval(() => render({}), 1_000);
    return () => clearInterval(timer);
  }, []);
}

/**
 * Renders the result of a query, a placeholder, or the reason why there is no result. If a refresh
 * failed, it keeps the last result and marks it as old.
 */
export function Loaded<T>(props: {
  readonly query: Query<T>;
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

/** A link to a view, or only its text if the caller cannot open the view. */
export function ViewLink(props: {
  readonly view: string;
  readonly id?: string;
  readonly query?: Route['query'];
  readonly children: ComponentChildren;
}): JSX.Element {
  const { view, id, query, children } = props;
  if (!useCluster().mayOpen(view, id)) return <span>{children}</span>;
  return <a href={href(view, id, query)}>{children}</a>;
}

/** Returns the scope that the API token lacks, if that is the cause of an error. */
export const missingScope = (error: unknown): string | undefined =>
  error instanceof BzzzError && error.code === 'UNAUTHORISED' && 'scope' in error.details
    ? String(error.details.scope)
    : undefined;

export function Failure(props: {
  readonly error: unknown;
  /** Whether the error left a query without an answer, so that it is being retried. */
  readonly isUnknown?: boolean;
}): JSX.Element {
  const { error } = props;
  const scope = missingScope(error);
  const { why, hint = '' } = error instanceof BzzzError ? error : {};
  const user = useContext(ClusterContext)?.overview.user;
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

/** A host's name. It is a link if the host is a member. */
export function HostLink({ peerId }: { readonly peerId: string }): JSX.Element {
  const { overview, nameOf } = useCluster();
  const name = <Text of={nameOf(peerId)} />;
  const isMember = overview.hosts.some((host) => host.peerId === peerId);
  return isMember ? <a href={href('hosts', peerId)}>{name}</a> : name;
}
