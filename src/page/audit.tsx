/**
 * The audit log in the web UI: the view with filters and paging, and the excerpts in the views of
 * a key and a host.
 * @module
 */

import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { loginNameOf } from '../access/types.ts';
import type { MergedRow } from '../audit/cluster/rows.ts';
import {
  actionMeaning,
  callerBehind,
  changedUsersText,
  evidenceOf,
  explainedDetails,
} from '../audit/labels.ts';
import { callerText } from '../base/caller-text.ts';
import { joinNames } from '../base/counted.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { Age } from './age.tsx';
import { type AuditEvents, type AuditFilter, PERIODS, useAuditEvents } from './audit-query.tsx';
import { Caller } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { byName, type Overview, withNames } from './labels.ts';
import { Badge, Card, Properties, Time, Title } from './layout.tsx';
import { HostLink, ViewLink } from './links.tsx';
import { Hidden, Loaded } from './loaded.tsx';
import { isHidden } from './query.ts';
import { href, type Route } from './route.ts';
import { SignatureList } from './signatures.tsx';
import { Text, TextWithCode } from './text.tsx';
import { ON_DEMAND } from './use-query.tsx';

const PAGE_SIZE = 50;
const EXCERPT_SIZE = 8;

const TEXT_FILTERS = [
  { name: 'action', label: 'Action', placeholder: 'key.sign' },
  { name: 'user', label: 'User', placeholder: 'alice' },
  { name: 'actor', label: 'Actor', placeholder: 'token alice' },
  { name: 'key', label: 'Key', placeholder: 'Name or ID' },
  { name: 'peer', label: 'About host', placeholder: 'Name or peer ID' },
] as const;

const OUTCOMES = {
  ok: { tone: 'good', text: 'OK' },
  refused: { tone: 'warn', text: 'Refused' },
  failed: { tone: 'bad', text: 'Failed' },
} as const;

export function AuditView({ query }: Route): JSX.Element {
  const { may } = useCluster();
  // Any other search may read whole logs, so it is repeated only on request.
  const isCheap = query.period === '1h' || Object.keys(query).every((name) => name === 'host');
  const events = useAuditEvents(query, PAGE_SIZE, isCheap ? undefined : ON_DEMAND);
  const pageAt = (before: string): string => href('audit', '', { ...query, before });
  return (
    <>
      <Title text="Audit log">
        <p class="soft">
          Each host records what happened on it, so a signature has entries on several hosts. The
          action <code>key.sign</code> selects the requests.
        </p>
      </Title>
      {may('audit') && !isHidden(events.error) && <Filters query={query} reload={events.reload} />}
      <Card title="Events">
        <Loaded query={events}>
          {(found) => (
            <>
              <Events of={found} none="match the filters" />
              <p class="pager">
                {query.before && <a href={pageAt('')}>Newest events</a>}
                {found.older && <a href={pageAt(found.older)}>Older events</a>}
              </p>
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

/** The fields are uncontrolled, so that an update of the overview does not undo typing. */
function Filters(props: { readonly query: AuditFilter; readonly reload: () => void }): JSX.Element {
  const { query, reload } = props;
  const { overview, nameOf } = useCluster();
  const hosts = overview.hosts.map(({ peerId }) => [peerId, nameOf(peerId)] as const);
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
    const url = href('audit', '', Object.fromEntries(values));
    if (url === location.hash) reload();
    else location.hash = url;
  };
  return (
    <form class="filters" aria-label="Filters" ref={form} onSubmit={submit}>
      {TEXT_FILTERS.map(({ name, label, placeholder }) => (
        <label key={name}>
          {label}
          <input name={name} placeholder={placeholder} autocapitalize="off" spellcheck={false} />
        </label>
      ))}
      <Choice name="host" label="Recorded by" all="All hosts" of={hosts} />
      <Choice
        name="outcome"
        label="Outcome"
        all="Any"
        of={Object.entries(OUTCOMES).map(([value, { text }]) => [value, text])}
      />
      <Choice
        name="period"
        label="Period"
        all="Any time"
        of={[...PERIODS].map(([value, { text }]) => [value, text])}
      />
      <label class="time">
        From
        <input name="from" type="datetime-local" />
      </label>
      <label class="time">
        Until
        <input name="to" type="datetime-local" />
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

function Choice(props: {
  readonly name: string;
  readonly label: string;
  /** The text of the choice that does not filter. */
  readonly all: string;
  readonly of: readonly (readonly [value: string, text: string])[];
}): JSX.Element {
  return (
    <label>
      {props.label}
      <select name={props.name}>
        <option value="">{props.all}</option>
        {props.of.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

interface RecentProps {
  readonly title: string;
  /** An empty filter selects the log of the overview's host. */
  readonly filter: { readonly key: string } | { readonly peer: string } | Record<string, never>;
  readonly signatures: Overview['signatures'];
}

/**
 * The latest events of a key or host. A caller who cannot read the audit log gets the given
 * signatures from the overview instead.
 */
export function RecentEvents(props: RecentProps): JSX.Element {
  const { overview, nameOf, may } = useCluster();
  if (may('audit')) return <Excerpt {...props} />;
  return (
    <Card title={props.title}>
      {may('read') ? (
        <>
          <SignatureList signatures={props.signatures} />
          <p class="soft">
            Only the latest signatures of {nameOf(overview.self)} are searched. To see all events,{' '}
            {overview.user
              ? 'ask for the audit permission'
              : 'use an API token with the operate scope'}
            .
          </p>
        </>
      ) : (
        <Hidden what="the audit log" />
      )}
    </Card>
  );
}

function Excerpt({ title, filter: given, signatures }: RecentProps): JSX.Element {
  const { overview } = useCluster();
  const filter = Object.keys(given).length === 0 ? { host: overview.self } : given;
  // Searching the log is expensive, so only a new signature repeats it.
  const revision = signatures[0]?.time ?? ON_DEMAND;
  const events = useAuditEvents({ ...filter, period: '30d' }, EXCERPT_SIZE, revision);
  return (
    <Card title={title} action={<a href={href('audit', '', filter)}>Show in audit log</a>}>
      <Loaded query={events}>
        {(found) => <Events of={found} none="are from the last 30 days" />}
      </Loaded>
    </Card>
  );
}

/** Says which parts of the cluster's log the events lack. */
function Gaps({ of: { logs, missing } }: { readonly of: AuditEvents }): JSX.Element {
  const { nameOf } = useCluster();
  return (
    <>
      {[...Map.groupBy(missing, ({ reason }) => reason)].map(([reason, hosts]) => {
        const names = hosts.map(({ peerId, name }) => (peerId === null ? name : nameOf(peerId)));
        const kept = logs.filter(({ host }) => hosts.some(({ peerId }) => peerId === host));
        return (
          <div key={reason} class="notice">
            <p>
              <span class="name">
                <Text
                  of={`Cannot read the audit log of ${joinNames(names.sort(byName.compare))}:`}
                />
              </span>{' '}
              <TextWithCode of={withNames(reason, nameOf)} />
            </p>
            {kept.map(({ host, at }) => (
              <p key={host} class="soft">
                The events of {nameOf(host)} were last read <Age at={at} />.
              </p>
            ))}
          </div>
        );
      })}
      {logs.map(
        ({ host, deletedBefore }) =>
          deletedBefore !== undefined && (
            <p key={host} class="notice">
              The events of {nameOf(host)} before <Time of={deletedBefore} /> were dropped or
              archived, so some may be missing.
            </p>
          ),
      )}
    </>
  );
}

/** @param props.none ends the sentence "No events of HOSTS". */
function Events(props: { readonly of: AuditEvents; readonly none: string }): JSX.Element {
  const { nameOf } = useCluster();
  const { rows, logs } = props.of;
  const hosts = joinNames(logs.map(({ host }) => nameOf(host)).sort(byName.compare));
  return (
    <>
      <Gaps of={props.of} />
      {rows.length === 0 && logs.length > 0 && (
        <p class="empty">
          No events of {hosts} {props.none}.
        </p>
      )}
      {rows.length > 0 && (
        <>
          <p class="soft">Searched the events of {hosts}.</p>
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
            {rows.map((row) => (
              <EventRows key={`${row.host} ${row.seq}`} row={row} />
            ))}
          </table>
        </>
      )}
    </>
  );
}

const PEER_ID = /^12D3KooW\w{44}$/;

/** An event's row, and a second row with its details once the user has expanded it. */
function EventRows({ row }: { readonly row: MergedRow }): JSX.Element {
  const { nameOf } = useCluster();
  const [isOpen, setOpen] = useState(false);
  const { host, seq, time, action, key, peer, address, outcome, details = {} } = row;
  const actor = row.actor === 'self' ? host : row.actor;
  const path = address && pathOfAddress(address);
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
          <p>
            recorded by <HostLink peerId={host} />
          </p>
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
            <ViewLink view="keys" id={key}>
              <Text of={key} />
            </ViewLink>
          )}
          {peer && <HostLink peerId={peer} />}
          {address && (
            <ViewLink view={path ? 'files' : 'resolve'} id={path || address}>
              <Text of={path || address} />
            </ViewLink>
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
