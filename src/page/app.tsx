/**
 * The page: everything on one screen, in the order in which people look for it.
 * @module
 */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Connector } from '../client/types.ts';
import { Hosts } from './hosts.tsx';
import { Keys } from './keys.tsx';
import { Live, type Seen } from './live.ts';
import { Questions } from './questions.tsx';
import { Signatures, ThisHost, Warnings } from './state.tsx';
import { calledBy, type Overview, summary, type Tone, title } from './words.ts';

interface Props {
  readonly connector: Connector;
  /** The token is not valid any more. */
  readonly refused: (why: string) => void;
}

/** All of it, kept up to date. */
export function App({ connector, refused }: Props): JSX.Element {
  const [seen, setSeen] = useState<Seen>({ state: 'loading' });
  const [said, say] = useState('');
  const live = useMemo(() => new Live(connector, setSeen), [connector]);
  useEffect(() => {
    live.start();
    return () => live.stop();
  }, [live]);
  useEffect(() => {
    if (seen.state === 'refused') refused(seen.why);
  }, [seen, refused]);
  const overview = seen.state === 'live' || seen.state === 'lost' ? seen.overview : undefined;
  useEffect(() => {
    if (overview !== undefined) showInTab(overview, seen.state === 'lost');
  }, [overview, seen.state]);
  return (
    <>
      <Heading seen={seen} overview={overview} />
      <div class="out" role="status">
        {said}
      </div>
      {overview !== undefined && (
        <Sections
          overview={overview}
          connector={connector}
          say={say}
          find={(text) => live.find(text)}
        />
      )}
    </>
  );
}

const COLOURS: Readonly<Record<Tone, string>> = {
  good: '%232f9e5c',
  warn: '%23d98b0b',
  bad: '%23d43d2f',
};

/** Who works in another tab sees in the name of this one whether it needs a look. */
function showInTab(overview: Overview, isLost: boolean): void {
  const { tone, text } = title(overview, isLost);
  document.title = text;
  const dot = `<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 8 8'><circle cx='4' cy='4' r='3'`;
  const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]');
  const href = `data:image/svg+xml,${dot} fill='${COLOURS[tone]}'/></svg>`;
  if (icon !== null && icon.href !== href) icon.href = href;
}

function Heading({
  seen,
  overview,
}: {
  readonly seen: Seen;
  readonly overview: Overview | undefined;
}): JSX.Element {
  const here = overview?.hosts.find(({ self }) => self);
  const state = overview && summary(overview);
  const leader = overview?.leader && calledBy(overview.hosts)(overview.leader.peerId);
  return (
    <header>
      <h1>{overview?.cluster ?? 'bzzz'}</h1>
      {here !== undefined && (
        <span class="soft">
          as {here.name || 'this host'} sees it{leader && `, led by ${leader}`}
        </span>
      )}
      {state !== undefined && <span class={`state ${state.tone}`}>{state.text}</span>}
      {seen.state === 'loading' && <span class="soft">asking the host…</span>}
      {seen.state === 'lost' && (
        <span class="state bad" role="alert">
          no answer: {seen.why}. Trying again.
        </span>
      )}
    </header>
  );
}

function Sections({
  overview,
  connector,
  say,
  find,
}: {
  readonly overview: Overview;
  readonly connector: Connector;
  readonly say: (text: string) => void;
  readonly find: (text: string) => void;
}): JSX.Element {
  const [off, setOff] = useState<ReadonlySet<string>>(new Set());
  const called = calledBy(overview.hosts);
  const toggle = (peerId: string): void => {
    const next = new Set(off);
    if (!next.delete(peerId)) next.add(peerId);
    setOff(next);
  };
  return (
    <main>
      <div class="wide">
        <Questions
          questions={overview.questions}
          now={overview.at}
          called={called}
          connector={connector}
          say={say}
        />
        <Warnings warnings={overview.warnings} />
      </div>
      <div>
        <Keys keys={overview.keys} called={called} off={off} find={find} />
        <Signatures overview={overview} called={called} />
      </div>
      <div>
        <Hosts overview={overview} called={called} off={off} toggle={toggle} />
      </div>
      <div class="wide">
        <ThisHost overview={overview} called={called} />
      </div>
    </main>
  );
}
