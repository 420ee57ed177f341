/**
 * The searchable inventory of one CA in the web UI. It loads all rows, searches them in memory, and
 * renders only the first matches.
 * @module
 */

import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { callerText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import type { Connector, Routes } from '../client/types.ts';
import { HostLink, Loaded, ON_DEMAND, useCluster, useQuery } from './cluster.tsx';
import type { Authority, Label } from './labels.ts';
import { Badge, Card, Time } from './layout.tsx';
import { Text } from './text.tsx';

type Page = Routes['GET /v1/ca/{key}/certificates']['result'];
type Entry = Page['entries'][number];

/** Pages have 2,000 rows. This also stops a faulty host that always reports another page. */
const MAX_PAGES = 100;
const SHOWN_ROWS = 50;

const STATES: Readonly<Record<Entry['state'], Label>> = {
  valid: { tone: 'good', text: 'Valid' },
  expired: { tone: 'warn', text: 'Expired' },
  revoked: { tone: 'bad', text: 'Revoked' },
  'possibly-issued': { tone: 'warn', text: 'Possibly issued' },
};

function requesterOf({ source, by }: Entry): string {
  if (source === 'manual') return `Requested by ${callerText(by, 'reported') || 'an operator'}`;
  if (source === 'acme') return `Requested by ${callerText(`acme ${by.slice(0, 8)}`)}`;
  return source === 'import' ? 'Imported' : 'Requested for the listener';
}

async function loadAll(connector: Connector, key: string) {
  const pages: Page[] = [];
  let after: string | null = '';
  while (after !== null && pages.length < MAX_PAGES) {
    const page: Page = await connector.call('GET /v1/ca/{key}/certificates', {
      path: { key },
      query: { after },
    });
    pages.push(page);
    after = page.next;
  }
  const rows = pages
    .flatMap(({ entries }) => entries)
    .map((entry) => {
      const { names, subject, serial, source, by, from, until } = entry;
      const text = [...names, subject, serial, source, by].join(' ').toLowerCase();
      return { entry, text, from: Date.parse(from), until: Date.parse(until) };
    });
  return {
    rows: rows.sort((a, b) => b.from - a.from),
    silent: [...new Set(pages.flatMap(({ silent }) => silent))],
    isComplete: after === null && pages.every(({ isComplete }) => isComplete),
  };
}

export function Inventory({ of }: { readonly of: Authority }): JSX.Element {
  const { connector, overview, nameOf } = useCluster();
  // Loading asks every holder, which is too much work to repeat for each new certificate.
  const [loaded, setLoaded] = useState({ of, count: 0 });
  const query = useQuery(
    `${of.keyId} ${loaded.count}`,
    () => loadAll(connector, of.keyId),
    ON_DEMAND,
  );
  const isOutdated =
    loaded.of.usage.bytes !== of.usage.bytes || loaded.of.list?.number !== of.list?.number;
  const [{ find, state, limit }, setView] = useState({ find: '', state: '', limit: SHOWN_ROWS });
  const now = Date.parse(overview.at);
  const stateOf = ({ entry, until }: { entry: Entry; until: number }): Entry['state'] =>
    entry.state !== 'revoked' && until <= now ? 'expired' : entry.state;
  const found = useMemo(() => {
    const words = find.toLowerCase().split(/\s+/);
    return (query.value?.rows ?? []).filter(
      (row) =>
        (state === '' || stateOf(row) === state) && words.every((word) => row.text.includes(word)),
    );
  }, [query.value, find, state, now]);
  const controls = (
    <div class="head">
      <input
        type="search"
        aria-label="Search certificates"
        placeholder="Name, user or serial"
        value={find}
        onInput={(event) => setView({ find: event.currentTarget.value, state, limit: SHOWN_ROWS })}
      />
      <select
        aria-label="State"
        value={state}
        onChange={(event) => setView({ find, state: event.currentTarget.value, limit: SHOWN_ROWS })}
      >
        <option value="">Any state</option>
        {Object.entries(STATES).map(([value, { text }]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      <button type="button" onClick={() => setLoaded({ of, count: loaded.count + 1 })}>
        Refresh
      </button>
    </div>
  );
  return (
    <Card title="Inventory" action={controls}>
      <Loaded query={query}>
        {({ rows, silent, isComplete }) => (
          <>
            {isOutdated && (
              <p class="notice">The inventory has changed. Refresh to see the changes.</p>
            )}
            {(silent.length > 0 || !isComplete) && (
              <p class="notice">
                {silent.length > 0 && (
                  <Text of={`${joinNames(silent.map(nameOf))} did not respond. `} />
                )}
                {!isComplete && 'Certificates may be missing.'}
              </p>
            )}
            <p class="soft" role="status">
              {rows.length === 0
                ? 'No certificates. Each is listed until a week after it expires.'
                : `${found.length} of ${counted(rows.length, 'certificate')}, newest first`}
            </p>
            <ul>
              {found.slice(0, limit).map((row) => (
                <Item
                  key={row.entry.id + row.entry.serial}
                  of={{ ...row.entry, state: stateOf(row) }}
                />
              ))}
            </ul>
            {found.length > limit && (
              <button
                type="button"
                class="small"
                onClick={() => setView({ find, state, limit: limit + SHOWN_ROWS })}
              >
                Show more
              </button>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

const Item = ({ of }: { readonly of: Entry }): JSX.Element => (
  <li>
    <div class="row">
      <span class="name">
        <Text of={of.names.join(', ') || of.subject} />
      </span>
      <span>
        {of.isDisputed && <Badge tone="bad" text="Hosts disagree" />}{' '}
        <Badge {...STATES[of.state]} />
      </span>
    </div>
    <div class="row">
      <small>
        <Text of={requesterOf(of)} /> on <HostLink peerId={of.via} />, serial{' '}
        <code class="selectable">
          <Text of={of.serial} />
        </code>
      </small>
      <small>
        Expiry <Time of={of.until} />
      </small>
    </div>
  </li>
);
