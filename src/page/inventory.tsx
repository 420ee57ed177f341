/**
 * The searchable inventory of one or more CAs in the web UI. It loads all rows, searches them in
 * memory, and renders only the first matches.
 * @module
 */

import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { callerText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { DAY_MS, MINUTE_MS } from '../ca/types.ts';
import { serialGroups, visibleSerial } from '../ca/x509/serial-text.ts';
import type { Connector, Routes } from '../client/types.ts';
import { useCluster } from './cluster.tsx';
import { type Authority, type Label, span } from './labels.ts';
import { Badge, Card, Time } from './layout.tsx';
import { HostLink } from './links.tsx';
import { Loaded } from './loaded.tsx';
import { Text } from './text.tsx';
import { useQuery } from './use-query.tsx';

type Page = Routes['GET /v1/ca/{key}/certificates']['result'];
type Entry = Page['entries'][number];

interface Row {
  readonly entry: Entry;
  readonly ca: Authority;
  /** The searchable fields, in lowercase. */
  readonly text: string;
  readonly until: number;
}

/** Pages have 2,000 rows. This also stops a faulty host that always reports another page. */
const MAX_PAGES = 100;
const SHOWN_ROWS = 50;
/** The periods of the filter by expiry. */
const DAYS = [1, 7, 14, 30, 90];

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

/** Changes when a certificate is added or revoked. */
const versionOf = (all: readonly Authority[]): string =>
  all.map(({ usage, list }) => `${usage.bytes} ${list?.number}`).join();

async function loadAll(
  connector: Connector,
  all: readonly Authority[],
  filter: { readonly expiresAfter?: string; readonly expiresBefore?: string },
) {
  const rows: Row[] = [];
  const silent = new Set<string>();
  let isComplete = true;
  for (const ca of all) {
    let after: string | null = '';
    for (let pages = 0; after !== null && pages < MAX_PAGES; pages++) {
      const page: Page = await connector.call('GET /v1/ca/{key}/certificates', {
        path: { key: ca.keyId },
        query: { ...filter, after },
      });
      for (const entry of page.entries) {
        const { names, subject, serial, source, by, until } = entry;
        const text = [...names, subject, 'serial', serial, source, by].join(' ').toLowerCase();
        rows.push({ entry, ca, text, until: Date.parse(until) });
      }
      for (const peerId of page.silent) silent.add(peerId);
      isComplete &&= page.isComplete;
      after = page.next;
    }
    isComplete &&= after === null;
  }
  rows.sort((a, b) => a.until - b.until);
  return { rows, silent: [...silent], isComplete, version: versionOf(all) };
}

/** Matches all words, or a serial number in any spelling that `cert ls --serial` accepts. */
function matcherOf(find: string): (row: Row) => boolean {
  const typed = visibleSerial(find).toLowerCase();
  const words = typed.split(/\s+/);
  const hex = serialGroups(typed)?.join('');
  const x509 = [hex && BigInt(`0x${hex}`), /^\d+$/.test(typed) && BigInt(typed)].flatMap((value) =>
    value ? value.toString(16) : [],
  );
  return ({ text, entry, ca }) =>
    words.every((word) => text.includes(word)) ||
    (ca.ca.kind === 'x509' &&
      (x509.includes(entry.serial.replace(/^0/, '')) ||
        (hex !== undefined && entry.serial.startsWith(hex))));
}

/** @param props.isSummary lists only the certificates that expire soon, each with its CA. */
export function Inventory(props: {
  readonly of: readonly Authority[];
  readonly isSummary?: boolean;
}): JSX.Element {
  const { of, isSummary = false } = props;
  const { connector, overview, nameOf } = useCluster();
  // `show` is a state, a number of days, or empty.
  const [view, setView] = useState({ find: '', show: isSummary ? '14' : '', limit: SHOWN_ROWS });
  const { find, show, limit } = view;
  const days = Number(show) || undefined;
  const now = Date.parse(overview.at);
  const end = now + (days ?? 0) * DAY_MS;
  const filter = isSummary ? { expiresAfter: String(now), expiresBefore: String(end) } : {};
  const query = useQuery(
    `${of.map(({ keyId }) => keyId)} ${isSummary && days}`,
    () => loadAll(connector, of, filter),
    // Loading asks every holder, which is too much work to repeat for each new certificate.
    Math.floor(now / MINUTE_MS),
  );
  const stateOf = ({ entry, until }: Row): Entry['state'] =>
    entry.state !== 'revoked' && until <= now ? 'expired' : entry.state;
  const found = useMemo(() => {
    const isShown = (row: Row): boolean =>
      days === undefined
        ? show === '' || stateOf(row) === show
        : row.entry.state !== 'revoked' && row.until > now && row.until <= end;
    const rows = (query.value?.rows ?? []).filter(isShown).filter(matcherOf(find));
    const [expired, current] = [
      rows.filter((row) => row.until <= now),
      rows.filter((row) => row.until > now),
    ];
    return [...current, ...expired.reverse()];
  }, [query.value, find, show, now]);
  const controls = (
    <div class="head">
      <input
        type="search"
        aria-label="Search certificates"
        placeholder="Name, user or serial"
        maxLength={256}
        value={find}
        onInput={(event) => setView({ find: event.currentTarget.value, show, limit: SHOWN_ROWS })}
      />
      <select
        aria-label="State or expiry"
        value={show}
        onChange={(event) => setView({ find, show: event.currentTarget.value, limit: SHOWN_ROWS })}
      >
        {!isSummary && <option value="">All certificates</option>}
        {DAYS.map((one) => (
          <option key={one} value={one}>
            Expiring within {counted(one, 'day')}
          </option>
        ))}
        {!isSummary &&
          Object.entries(STATES).map(([value, { text }]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
      </select>
    </div>
  );
  const countText = (total: number, isComplete: boolean): string => {
    if (days !== undefined) {
      const which = counted(found.length, find.trim() ? 'matching certificate' : 'certificate');
      return `${which} found expiring within ${counted(days, 'day')}, including any that were renewed`;
    }
    if (total > 0)
      return `${found.length} of ${counted(total, 'certificate')}, next to expire first`;
    return isComplete
      ? 'No certificates. Each is listed until a week after it expires.'
      : 'No certificates on the hosts that responded.';
  };
  return (
    <Card title={isSummary ? 'Expiring certificates' : 'Inventory'} action={controls}>
      <Loaded query={query}>
        {({ rows, silent, isComplete, version }) => (
          <>
            {version !== versionOf(of) && (
              <p class="notice">The inventory has changed. Press Reload to see the changes now.</p>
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
              {countText(rows.length, isComplete)}
            </p>
            <ul>
              {found.slice(0, limit).map((row) => (
                <Item
                  key={row.entry.id + row.entry.serial}
                  of={{ ...row.entry, state: stateOf(row) }}
                  ca={isSummary ? row.ca.name : undefined}
                />
              ))}
            </ul>
            {found.length > limit && (
              <button
                type="button"
                class="small"
                onClick={() => setView({ ...view, limit: limit + SHOWN_ROWS })}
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

/** Warns in the last third of the lifetime, when renewal is due, but at most 30 days ahead. */
function expiryLabel({ state, from, until }: Entry, now: string): Label | undefined {
  const [start, end] = [Date.parse(from), Date.parse(until)];
  const isSoon = end - Date.parse(now) <= Math.min((end - start) / 3, 30 * DAY_MS);
  if (!isSoon || state === 'revoked' || state === 'expired') return undefined;
  return { tone: 'warn', text: `Expires in ${span(now, until)}` };
}

function Item({ of, ca }: { readonly of: Entry; readonly ca: string | undefined }): JSX.Element {
  const expiry = expiryLabel(of, useCluster().overview.at);
  return (
    <li>
      <div class="row">
        <span class="name">
          <Text of={of.names.join(', ') || of.subject} />
        </span>
        <span>
          {of.isDisputed && <Badge tone="bad" text="Hosts disagree" />}{' '}
          {expiry && <Badge {...expiry} />} <Badge {...STATES[of.state]} />
        </span>
      </div>
      <div class="row">
        <small>
          <Text of={requesterOf(of)} /> on <HostLink peerId={of.via} />, {ca && `CA ${ca}, `}serial{' '}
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
}
