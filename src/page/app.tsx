/**
 * The root component of the web UI: the navigation, the headline, and the view that the URL selects.
 * @module
 */

import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { counted } from '../base/counted.ts';
import type { Connector } from '../client/types.ts';
import { PendingApprovals } from './approvals.tsx';
import { AuditView } from './audit.tsx';
import { CertificatesView } from './certificates.tsx';
import { type Cluster, ClusterContext, useCluster } from './cluster.tsx';
import { FilesView } from './files.tsx';
import { ConnectionLost, Freshness } from './freshness.tsx';
import { HostView } from './host-view.tsx';
import { Hosts } from './hosts.tsx';
import { KeyView } from './key-view.tsx';
import { Keys } from './keys.tsx';
import { headline, type Label, nameLookup, signedInText, type Tone, title } from './labels.ts';
import { Badge, Card, Title } from './layout.tsx';
import { Hidden } from './loaded.tsx';
import { LocksView } from './locks.tsx';
import { MemberChanges } from './member-changes.tsx';
import { type LoadState, OverviewPoller, type Snapshot } from './overview-poller.ts';
import { may, mayOpen } from './permissions.ts';
import { ReplacementCard } from './replacement.tsx';
import { ResolveView } from './resolve.tsx';
import { href, parseRoute, type Route } from './route.ts';
import { SignatureList } from './signatures.tsx';
import { Text } from './text.tsx';
import { ThisHost } from './this-host.tsx';
import { isLocalLogin } from './token.ts';
import { TokensView } from './tokens.tsx';
import { UserApprovals } from './user-approvals.tsx';
import { type UserRequests, useUserRequests } from './user-requests.tsx';
import { OwnPermissions, UsersView } from './users.tsx';
import { Warnings } from './warnings.tsx';

interface Props {
  readonly connector: Connector;
  /** Called when the daemon rejects the token. */
  readonly refused: (why: string) => void;
}

const NAVIGATION = {
  '': 'Overview',
  keys: 'Keys',
  certificates: 'Certificates',
  hosts: 'Hosts',
  files: 'Files',
  locks: 'Locks',
  resolve: 'Resolve',
  audit: 'Audit log',
  users: 'Users',
  tokens: 'Tokens',
};

/** A user cannot answer for a host, whose unverified texts could imitate a request to approve. */
const hostQuestions = ({ questions }: Snapshot): Snapshot['questions'] =>
  isLocalLogin() ? [] : questions;

/** Counts the pending approvals that the overview page lists. */
const pendingCount = (overview: Snapshot, { requests }: UserRequests): number =>
  requests.length +
  hostQuestions(overview).length +
  overview.replacements.filter((one) => one.pending).length +
  overview.memberChanges.length;

const focusTitle = (): void => document.querySelector('h1')?.focus({ preventScroll: true });

/**
 * Tracks the URL. After navigation it does what a page load would do for keyboard and screen reader
 * users: it moves the focus to the top of the new view.
 */
function useRoute(): Route {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useLayoutEffect(() => {
    const update = (): void => setRoute(parseRoute(location.hash));
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  // Other parameters select a tab or a filter, whose control keeps the focus.
  const page = href(route.view, route.id, { before: route.query.before ?? '' });
  const previous = useRef(page);
  // A passive effect runs a frame later, and would take the focus from a field that has it by then.
  useLayoutEffect(() => {
    if (previous.current === page) return;
    previous.current = page;
    scrollTo(0, 0);
    focusTitle();
  }, [page]);
  return route;
}

/** Renders the web UI and keeps its overview of the cluster up to date. */
export function App({ connector, refused }: Props): JSX.Element {
  const route = useRoute();
  const [load, setLoad] = useState<LoadState>({ state: 'loading' });
  const [announcement, announce] = useState('');
  const poller = useMemo(() => new OverviewPoller(connector, setLoad), [connector]);
  useEffect(() => {
    poller.start();
    return () => poller.stop();
  }, [poller]);
  useEffect(() => {
    if (load.state === 'refused') refused(load.why);
  }, [load, refused]);
  const overview = load.state === 'live' || load.state === 'lost' ? load.overview : undefined;
  const isLost = load.state === 'lost';
  const [queries] = useState<Cluster['queries']>(() => new Set());
  const cluster = useMemo(
    (): Cluster | undefined =>
      overview && {
        connector,
        overview,
        nameOf: nameLookup(overview.hosts, overview.removedHosts),
        isLost,
        may: (ability) => may(overview, ability),
        mayOpen: (view, id) => mayOpen(overview, view, id),
        reload() {
          poller.refresh(0);
          for (const query of queries) query.reload();
        },
        queries,
      },
    [connector, overview, isLost],
  );
  const forUser = useUserRequests();
  const pending = overview ? pendingCount(overview, forUser) : 0;
  useEffect(() => {
    if (overview !== undefined) showInTab(title(overview, pending, isLost));
  }, [overview, pending, isLost]);
  const views = Object.entries(NAVIGATION).filter(([view]) => cluster?.mayOpen(view));
  return (
    <>
      <header>
        <button type="button" class="skip" onClick={focusTitle}>
          Skip to content
        </button>
        <span class="brand">bzzz</span>
        <span class="soft where">
          {cluster &&
            `${cluster.overview.cluster}, viewed from ${cluster.nameOf(cluster.overview.self)}`}
          {load.state === 'loading' && 'Loading…'}
        </span>
        {overview?.caller && (
          <span class="soft">
            {overview.user ? (
              <Text of={`Signed in as ${overview.user.name}`} />
            ) : (
              signedInText(overview.caller.name)
            )}
          </span>
        )}
        {load.state === 'lost' ? (
          <Badge tone="bad" text="Connection lost" />
        ) : (
          overview && (
            <a class="headline" href={href('')}>
              <Badge {...headline(overview)} />
            </a>
          )
        )}
        <nav aria-label="Main">
          {views.map(([view, text]) => (
            <a key={view} href={href(view)} aria-current={view === route.view && 'page'}>
              {text}
            </a>
          ))}
        </nav>
        {overview && cluster && <Freshness cluster={cluster} overviewAt={overview.receivedAt} />}
      </header>
      <main class={isLost ? 'old' : undefined}>
        {load.state === 'lost' && <ConnectionLost error={load.error} hasData={!!overview} />}
        <div class="out" role="status">
          {announcement}
        </div>
        <div class="banner" role="status">
          {pending > 0 && !isLost && route.view !== '' && (
            <a href={href('')}>Review {counted(pending, 'pending approval')}</a>
          )}
        </div>
        {overview && cluster && (
          <ClusterContext.Provider value={cluster}>
            <View
              key={href(route.view, route.id)}
              route={route}
              overview={overview}
              forUser={forUser}
              announce={announce}
            />
          </ClusterContext.Provider>
        )}
      </main>
    </>
  );
}

const COLORS: Readonly<Record<Tone, string>> = {
  good: '%232f9e5c',
  warn: '%23d98b0b',
  bad: '%23d43d2f',
};

/**
 * Shows the cluster's state in the tab title and favicon, so that it is visible from other tabs.
 */
function showInTab({ tone, text }: Label): void {
  document.title = text;
  const dot = `<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 8 8'><circle cx='4' cy='4' r='3'`;
  const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]');
  const href = `data:image/svg+xml,${dot} fill='${COLORS[tone]}'/></svg>`;
  if (icon !== null && icon.href !== href) icon.href = href;
}

function View(props: {
  readonly route: Route;
  readonly overview: Snapshot;
  readonly forUser: UserRequests;
  /** Announces a text to screen readers. */
  readonly announce: (text: string) => void;
}): JSX.Element {
  const { route, overview, forUser, announce } = props;
  const { steps } = overview;
  const { may } = useCluster();
  const [offline, setOffline] = useState<ReadonlySet<string>>(new Set());
  const toggle = (peerId: string): void => {
    const next = new Set(offline);
    if (!next.delete(peerId)) next.add(peerId);
    setOffline(next);
  };
  const keys = <Keys offline={offline} route={route} />;
  const hosts = { offline, toggle };
  switch (route.view) {
    case '':
      return (
        <>
          <Title text={overview.cluster} />
          <UserApprovals of={forUser} announce={announce} />
          <PendingApprovals questions={hostQuestions(overview)} announce={announce} />
          {overview.replacements.map((one) => (
            <ReplacementCard key={one.id} of={one} announce={announce} />
          ))}
          <MemberChanges />
          <Warnings title="Remaining steps" warnings={steps} isComplete />
          <Warnings
            title="Warnings"
            warnings={overview.warnings.filter(({ id }) => id !== 'steps-remain')}
          />
          <div class="columns">
            <div>
              {keys}
              {may('read') ? (
                <Card title="Recent signatures">
                  <SignatureList signatures={overview.signatures} />
                </Card>
              ) : (
                <Hidden what="warnings, pending changes and recent signatures" />
              )}
            </div>
            <div>
              {overview.user && <OwnPermissions user={overview.user} />}
              <Hosts title="Hosts" {...hosts} />
              {may('read') && <ThisHost />}
            </div>
          </div>
        </>
      );
    case 'keys':
      if (route.id !== '') return <KeyView {...route} />;
      return (
        <>
          <Title text="Keys" />
          {keys}
        </>
      );
    case 'certificates':
      return <CertificatesView {...route} />;
    case 'hosts':
      if (route.id !== '') return <HostView {...route} />;
      return (
        <>
          <Title text="Hosts" />
          <Hosts title={counted(overview.hosts.length, 'host')} {...hosts} />
          {offline.size > 0 && keys}
        </>
      );
    case 'files':
      return <FilesView {...route} />;
    case 'locks':
      return <LocksView {...route} />;
    case 'resolve':
      return <ResolveView {...route} />;
    case 'audit':
      return <AuditView {...route} />;
    case 'users':
      return <UsersView />;
    case 'tokens':
      return <TokensView />;
    default:
      return <Title text="Page not found" parents={[{ text: 'Overview', href: href('') }]} />;
  }
}
