/**
 * The Preact context that gives every view the connector, the latest overview and the caller's
 * permissions.
 * @module
 */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Connector } from '../client/types.ts';
import type { NameLookup, Overview, User } from './labels.ts';
import type { Ability } from './permissions.ts';
import type { QueryRunner } from './query.ts';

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
