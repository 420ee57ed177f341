/**
 * Gives the views of the web UI access to the cluster: the latest overview, and API queries with
 * their loading and error states.
 * @module
 */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { BzzzError } from '../base/errors.ts';
import type { Connector } from '../client/types.ts';
import { Command } from './command.tsx';
import { errorText, type NameLookup, type Overview, type User } from './labels.ts';
import { href } from './route.ts';
import { Text } from './text.tsx';

export interface Cluster {
  readonly connector: Connector;
  readonly overview: Overview & { readonly user: User | null };
  readonly nameOf: NameLookup;
}

export const ClusterContext = createContext<Cluster | undefined>(undefined);

export function useCluster(): Cluster {
  const cluster = useContext(ClusterContext);
  if (cluster === undefined) throw new Error('a view was rendered before the overview was loaded');
  return cluster;
}

/** The state of a query. Both fields are undefined while it is loading. */
export interface Query<T> {
  readonly value?: T;
  readonly error?: unknown;
}

/**
 * Runs `load` when `key` or `revision` changes. A new revision keeps the previous result on screen
 * until the next one arrives.
 */
export function useQuery<T>(key: string, load: () => Promise<T>, revision?: unknown): Query<T> {
  const [result, setResult] = useState<Query<T> & { readonly key: string }>();
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (value) => isCurrent && setResult({ key, value }),
      (error: unknown) => isCurrent && setResult({ key, error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [key, revision]);
  return result?.key === key ? result : {};
}

/** Renders the result of a query, its error, or a placeholder. */
export function Loaded<T>(props: {
  readonly query: Query<T>;
  readonly children: (value: T) => ComponentChildren;
}): JSX.Element {
  const { value, error } = props.query;
  if (value !== undefined) return <>{props.children(value)}</>;
  return error === undefined ? <p class="empty loading">Loading…</p> : <Failure error={error} />;
}

/** Returns the scope that the API token lacks, if that is the cause of an error. */
export const missingScope = (error: unknown): string | undefined =>
  error instanceof BzzzError && error.code === 'UNAUTHORISED' && 'scope' in error.details
    ? String(error.details.scope)
    : undefined;

export function Failure({ error }: { readonly error: unknown }): JSX.Element {
  const scope = missingScope(error);
  const { why, hint = '' } = error instanceof BzzzError ? error : {};
  const user = useContext(ClusterContext)?.overview.user;
  const command = /`(bzzz (?:token create|user edit) [^`]+)`/.exec(hint)?.[1];
  return (
    <div class="notice" role="alert">
      <p class="name sentence">
        {scope ? (
          user ? (
            'You have no permission for this'
          ) : (
            `Your API token lacks the ${scope} scope`
          )
        ) : (
          <Text of={errorText(error)} />
        )}
      </p>
      {why && (
        <p class="soft sentence">
          <Text of={why} />
        </p>
      )}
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
