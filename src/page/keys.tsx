/**
 * The Keys section of the web UI. It shows each key's type and rules, and whether enough of the
 * hosts that hold its shares are online.
 * @module
 */
import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { counted, joinNames } from '../base/counted.ts';
import { holderProblem } from '../mpc/keys/key-labels.ts';
import { useCluster } from './cluster.tsx';
import { useDebounced } from './debounce.tsx';
import { StateBadge } from './hosts.tsx';
import {
  availabilityLabel,
  type KeyRow,
  keySummary,
  type Overview,
  ownShareProblem,
  sortByName,
} from './labels.ts';
import { Card } from './layout.tsx';
import { Hidden, Loaded } from './loaded.tsx';
import type { QueryState } from './query.ts';
import { href, type Route } from './route.ts';
import { Text, TextWithCode } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';
import { useQuery } from './use-query.tsx';

/** The search box is shown if there are at least this many keys. */
const SEARCH_FROM = 8;

/** Finds keys by name or ID. It asks the daemon only if the overview does not have every key. */
export function useKeySearch(find: string): QueryState<Overview['keys']> {
  const { connector, overview } = useCluster();
  const { keys } = overview;
  const isLocal = find === '' || keys.total === keys.rows.length;
  const load = async (): Promise<Overview['keys']> =>
    isLocal ? keys : (await connector.call('GET /v1/overview', { query: { find } })).keys;
  const remote = useQuery(isLocal ? '' : find, load);
  if (!isLocal) return remote;
  const wanted = find.toLowerCase();
  const rows = keys.rows.filter(
    ({ name, keyId }) => name.toLowerCase().includes(wanted) || keyId.startsWith(wanted),
  );
  return { value: find === '' ? keys : { ...keys, found: rows.length, rows } };
}

/** Lists the keys in the daemon's order, which puts those that need attention first. */
export function Keys(props: {
  /** The hosts that the user assumes to be offline. */
  readonly offline: ReadonlySet<string>;
  readonly route: Route;
}): JSX.Element {
  const { offline, route } = props;
  const { overview, nameOf, may } = useCluster();
  const { total } = overview.keys;
  const [typed, setTyped] = useState(route.query.find ?? '');
  useLayoutEffect(() => setTyped(route.query.find ?? ''), [route]);
  const search = (text: string): void => {
    setTyped(text);
    // Unlike a navigation, this does not change the route, which would arrive late and overwrite
    // the characters that were typed meanwhile.
    history.replaceState(null, '', href(route.view, '', { find: text }));
  };
  const find = useDebounced(typed.trim());
  const keys = useKeySearch(find);
  const names = joinNames([...offline].map(nameOf));
  const searchBox = (total >= SEARCH_FROM || typed !== '') && (
    <input
      type="search"
      aria-label={`Search ${total} keys`}
      placeholder={`Search ${total} keys`}
      maxLength={128}
      value={typed}
      onInput={(event) => search(event.currentTarget.value)}
    />
  );
  const title = route.view === 'keys' ? counted(total, 'key') : 'Keys';
  return (
    <Card title={names ? `${title} (preview without ${names})` : title} action={searchBox}>
      {total === 0 && may('read') && (
        <p class="empty">
          No keys yet. To create a key, run{' '}
          <code>bzzz key create NAME --threshold 2 --parties 3</code>
        </p>
      )}
      <Loaded query={keys}>
        {({ found, rows }) => (
          <>
            {total > 0 && found === 0 && <p class="empty">No keys match your search.</p>}
            <KeyList
              rows={rows}
              offline={offline}
              count={route.view === 'keys' || find !== '' ? 50 : 10}
            >
              {found > rows.length && (
                <p class="soft">
                  Not shown: {counted(found - rows.length, 'key')} with at least as many spare
                  holders. Search by name to find a key.
                </p>
              )}
            </KeyList>
          </>
        )}
      </Loaded>
      {!may('read') && <Hidden what={total === 0 ? 'all keys' : 'any other keys'} />}
    </Card>
  );
}

export function KeyList(props: {
  readonly rows: readonly KeyRow[];
  readonly offline: ReadonlySet<string>;
  /** The number of rows before the list is expanded. */
  readonly count?: number;
  /** Shown below the complete list. */
  readonly children?: ComponentChildren;
}): JSX.Element {
  const { rows, offline, count = 10 } = props;
  const { overview, nameOf } = useCluster();
  const members = new Set(overview.hosts.map(({ peerId }) => peerId));
  const { shown, isComplete, button } = useTruncatedList(rows, count);
  return (
    <>
      <ul>
        {shown.map((key) => {
          return (
            <li key={key.keyId}>
              <div class="row">
                <a class="name" href={href('keys', key.keyId)}>
                  <Text of={key.name} />
                </a>
                <StateBadge {...availabilityLabel(key, offline)} />
              </div>
              <p class="soft">{keySummary(key)}</p>
              <p class="soft">
                {key.threshold === key.holders.length
                  ? 'Requires all of'
                  : `Requires any ${key.threshold} of`}{' '}
                {sortByName(key.holders, nameOf).map((holder, i) => {
                  const problem = offline.has(holder.peerId)
                    ? ' (assumed offline)'
                    : holderProblem(holder);
                  const name = nameOf(holder.peerId);
                  return (
                    <>
                      {i > 0 && ', '}
                      {problem === '' ? name : <span class="away">{name}</span>}
                      {members.has(holder.peerId) && problem}
                    </>
                  );
                })}
                {key.own && `. ${ownShareProblem(key)}`}
              </p>
              {key.remedy && (
                <p class="soft">
                  Remedy: <TextWithCode of={key.remedy} />
                </p>
              )}
            </li>
          );
        })}
      </ul>
      {button}
      {isComplete && props.children}
    </>
  );
}
