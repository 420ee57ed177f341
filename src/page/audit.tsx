/**
 * The audit log in the web UI: the view with filters and paging, and the excerpts in the views of
 * a key and a host. Reading the log needs the scope `operate`.
 * @module
 */

import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { loginNameOf } from '../access/types.ts';
import {
  actionMeaning,
  callerBehind,
  changedUsersText,
  evidenceOf,
  explainedDetails,
} from '../audit/labels.ts';
import { callerText } from '../base/caller-text.ts';
import type { Connector, Routes } from '../client/types.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { Caller } from './caller.tsx';
import { HostLink, Loaded, missingScope, useCluster, useQuery } from './cluster.tsx';
import { isLimited, type Overview, withNames } from './labels.ts';
import { Badge, Card, Properties, Time, Title } from './layout.tsx';
import { href, type Route } from './route.ts';
import { SignatureList } from './state.tsx';
import { Text } from './text.tsx';

type Filter = Routes['GET /v1/audit']['query'];
type Page = Routes['GET /v1/audit']['result'];
type Row = Page['rows'][number];

const PAGE_SIZE = 50;
const EXCERPT = { rows: 8, days: 30 } as const;
const DAY_MS = 86_400_000;

/** The daemon audits each refused call, so the page does not repeat one. */
const refusals = new WeakMap<Connector, unknown>();

/** Returns matching rows, newest first. */
async function fetchRows(connector: Connector, query: Filter): Promise<Page> {
  if (refusals.has(connector)) throw refusals.get(connector);
  try {
    const page = await connector.call('GET /v1/audit', { query });
    return { ...page, rows: page.rows.toReversed() };
  } catch (thrown) {
    if (missingScope(thrown) !== undefined) refusals.set(connector, thrown);
    throw thrown;
  }
}

const TEXT_FILTERS = [
  { name: 'action', label: 'Action', placeholder: 'key.sign' },
  { name: 'user', label: 'User', placeholder: 'alice' },
  { name: 'actor', label: 'Actor', placeholder: 'token alice' },
  { name: 'key', label: 'Key', placeholder: 'Name or ID' },
  { name: 'peer', label: 'Host', placeholder: 'Name or peer ID' },
] as const;

const OUTCOMES = {
  ok: { tone: 'good', text: 'OK' },
  refused: { tone: 'warn', text: 'Refused' },
  failed: { tone: 'bad', text: 'Failed' },
} as const;

/** Converts a route's parameters. `from` and `to` are dates in the local time zone, inclusive. */
function filterOf({ from, to, ...others }: Route['query']): Filter {
  const timeOf = (date: string, time: string): string => {
    const ms = Date.parse(`${date}T${time}`);
    if (Number.isNaN(ms)) throw new Error(`invalid date ${date}`);
    return new Date(ms).toISOString();
  };
  return {
    ...others,
    ...(from && { since: timeOf(from, '00:00') }),
    ...(to && { until: timeOf(to, '24:00') }),
    // The extra row shows whether there is another page.
    limit: String(PAGE_SIZE + 1),
  };
}

export function AuditView({ query }: Route): JSX.Element {
  const { connector, overview, nameOf } = useCluster();
  const url = href('audit', '', query);
  const page = useQuery(url, async () => fetchRows(connector, filterOf(query)));
  const pageAt = (before: string): string => href('audit', '', { ...query, before });
  return (
    <>
      <Title text="Audit log">
        <p class="soft">
          This log covers only {nameOf(overview.self)}, because each host keeps its own. For the
          signatures and decryptions of all hosts, run{' '}
          <code class="selectable">bzzz audit --cluster</code>.
        </p>
      </Title>
      {missingScope(page.error) === undefined && <Filters query={query} />}
      <Card title="Events">
        <Loaded query={page}>
          {({ rows, deletedBefore }) => (
            <>
              <Deleted before={deletedBefore} />
              <Events rows={rows.slice(0, PAGE_SIZE)} none="No events match the filters." />
              <p class="pager">
                {query.before && <a href={pageAt('')}>Newest events</a>}
                {rows.length > PAGE_SIZE && (
                  <a href={pageAt(String(rows[PAGE_SIZE - 1]?.seq))}>Older events</a>
                )}
              </p>
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

/** The fields are uncontrolled, so that an update of the overview does not undo typing. */
function Filters({ query }: Pick<Route, 'query'>): JSX.Element {
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => {
    for (const field of form.current?.querySelectorAll<HTMLInputElement>('[name]') ?? []) {
      field.value = query[field.name] ?? '';
    }
  }, [query]);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const fields = [...new FormData(event.currentTarget as HTMLFormElement)];
    const values = fields.map(([name, value]) => [name, String(value).trim()]);
    location.hash = href('audit', '', Object.fromEntries(values));
  };
  return (
    <form class="filters" aria-label="Filters" ref={form} onSubmit={submit}>
      {TEXT_FILTERS.map(({ name, label, placeholder }) => (
        <label key={name}>
          {label}
          <input name={name} placeholder={placeholder} autocapitalize="off" spellcheck={false} />
        </label>
      ))}
      <label>
        From
        <input name="from" type="date" />
      </label>
      <label>
        To
        <input name="to" type="date" />
      </label>
      <label>
        Outcome
        <select name="outcome">
          <option value="">Any</option>
          {Object.entries(OUTCOMES).map(([value, { text }]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </label>
      <div>
        <button type="submit" class="main">
          Filter
        </button>
        <a href={href('audit')}>Clear</a>
      </div>
    </form>
  );
}

/**
 * The latest events of a key or host. For a token that cannot read the audit log, it shows the
 * given signatures from the overview instead.
 */
export function RecentEvents(props: {
  readonly title: string;
  readonly filter: { readonly key: string } | { readonly peer: string } | Record<string, never>;
  readonly signatures: Overview['signatures'];
}): JSX.Element | null {
  const { connector, overview, nameOf } = useCluster();
  const url = href('audit', '', props.filter);
  const since = new Date(Date.parse(overview.at) - EXCERPT.days * DAY_MS).toISOString();
  const query = { ...props.filter, since, limit: String(EXCERPT.rows) };
  // Searching the log is expensive, so only a new signature repeats it.
  const events = useQuery(url, () => fetchRows(connector, query), props.signatures[0]?.time);
  if (missingScope(events.error) !== undefined) {
    if (isLimited(overview.user)) return null;
    return (
      <Card title={props.title}>
        <SignatureList signatures={props.signatures} />
        <p class="soft">
          Only this host's latest signatures are searched. To see all events,{' '}
          {overview.user
            ? 'ask for the audit permission'
            : 'use an API token with the operate scope'}
          .
        </p>
      </Card>
    );
  }
  return (
    <Card title={props.title} action={<a href={url}>Show in audit log</a>}>
      <p class="soft">Only the events that {nameOf(overview.self)} recorded.</p>
      <Loaded query={events}>
        {({ rows, deletedBefore }) => (
          <>
            {rows.length < EXCERPT.rows && <Deleted before={deletedBefore} />}
            <Events rows={rows} none={`No events in the last ${EXCERPT.days} days.`} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Deleted({ before }: { readonly before: string | undefined }): JSX.Element | null {
  if (before === undefined) return null;
  return (
    <p class="notice">
      Events before <Time of={before} /> were dropped or archived, so some may be missing.
    </p>
  );
}

function Events(props: { readonly rows: readonly Row[]; readonly none: string }): JSX.Element {
  if (props.rows.length === 0) return <p class="empty">{props.none}</p>;
  return (
    <table class="events">
      <thead>
        <tr>
          {['Time', 'Action', 'Actor', 'Subject', 'Outcome'].map((name) => (
            <th key={name} scope="col">
              {name}
            </th>
          ))}
        </tr>
      </thead>
      {props.rows.map((row) => (
        <EventRows key={row.seq} row={row} />
      ))}
    </table>
  );
}

const PEER_ID = /^12D3KooW\w{44}$/;

/** An event's row, and a second row with its details once the user has expanded it. */
function EventRows({ row }: { readonly row: Row }): JSX.Element {
  const { overview, nameOf } = useCluster();
  const [isOpen, setOpen] = useState(false);
  const { seq, time, action, key, peer, address, outcome, details = {} } = row;
  const actor = row.actor === 'self' ? overview.self : row.actor;
  const path = address && (pathOfAddress(address) ?? address);
  const behind = callerBehind(row);
  const note =
    changedUsersText(row) || details.reason || details.message || details.what || details.name;
  const all = explainedDetails({ entry: seq, ...details }, ', ').map(([name, value]) => [
    name,
    withNames(value, nameOf),
  ]);
  const meaning = actionMeaning(action);
  return (
    <tbody>
      <tr>
        <td class="soft">
          <Time of={time} />
        </td>
        <td>
          <button
            type="button"
            class="expand"
            aria-expanded={isOpen}
            onClick={() => setOpen(!isOpen)}
          >
            {action}
          </button>
          {meaning && <p class="soft sentence">{meaning}</p>}
        </td>
        <td class="actor">
          {PEER_ID.test(actor) ? (
            <HostLink peerId={actor} />
          ) : (
            <Text of={callerText(actor, evidenceOf(row))} />
          )}
          {behind && loginNameOf(actor) === undefined && (
            <p class="soft">
              for <Caller of={behind} />
            </p>
          )}
        </td>
        <td class="subject">
          {key && (
            <a href={href('keys', key)}>
              <Text of={key} />
            </a>
          )}
          {peer && <HostLink peerId={peer} />}
          {path && (
            <a href={href('files', path)}>
              <Text of={path} />
            </a>
          )}
          {note && (
            <p class="soft line">
              <Text of={withNames(String(note), nameOf)} />
            </p>
          )}
        </td>
        <td>
          <Badge {...OUTCOMES[outcome]} />
        </td>
      </tr>
      {isOpen && (
        <tr class="expanded">
          <td colSpan={5}>
            <Properties of={Object.fromEntries(all)} />
          </td>
        </tr>
      )}
    </tbody>
  );
}
