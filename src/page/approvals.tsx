/**
 * The key changes in the web UI that wait for this host's operator.
 * @module
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { counted } from '../base/counted.ts';
import type { Routes } from '../client/types.ts';
import { Caller } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { Details } from './details.tsx';
import { KeyUsage } from './key-usage.tsx';
import { ago, capitalized, type Overview, span } from './labels.ts';
import { Loaded } from './loaded.tsx';
import { Text } from './text.tsx';
import { useQuery } from './use-query.tsx';

type Approval = Overview['questions'][number];

interface Props {
  readonly questions: readonly Approval[];
  /** Announces a text to screen readers. */
  readonly announce: (text: string) => void;
}

/** How long decided requests stay visible after the last pending one is gone. */
const LINGER_MS = 5_000;

/**
 * Returns the requests to display. New ones are appended, and decided ones stay while others are
 * pending, so that no button moves under the pointer.
 */
export function useStableRows<Question extends Pick<Approval, 'sessionId' | 'key'>>(
  questions: readonly Question[],
  announce: Props['announce'],
): readonly { readonly question: Question; readonly isOver: boolean }[] {
  const [shown, setShown] = useState<readonly Question[]>([]);
  const waiting = questions.map(({ sessionId }) => sessionId);
  const newest = new Map(questions.map((question) => [question.sessionId, question]));
  const known = new Set(shown.map(({ sessionId }) => sessionId));
  const added = questions.filter(({ sessionId }) => !known.has(sessionId)).reverse();
  useEffect(() => {
    if (added.length > 0) {
      setShown([...shown, ...added]);
      announce(
        `${counted(added.length, 'new approval request')}: ${added.map((one) => one.key).join(', ')}`,
      );
    }
    if (waiting.length > 0) return undefined;
    const timer = setTimeout(() => setShown([]), LINGER_MS);
    return () => clearTimeout(timer);
  }, [waiting.join()]);
  return [...shown, ...added].map((listed) => ({
    question: newest.get(listed.sessionId) ?? listed,
    isOver: !newest.has(listed.sessionId),
  }));
}

/** Lists the pending key changes, which must be approved on the host's command line. */
export function PendingApprovals({ questions, announce }: Props): JSX.Element | null {
  const all = useStableRows(questions, announce);
  if (all.length === 0) return null;
  return (
    <section aria-labelledby="questions" class="urgent">
      <h2 id="questions">Pending approvals</h2>
      <ul>
        {all.map(({ question, isOver }) => {
          // A change that is proposed again has the same ID, but needs a new decision.
          const key = `${question.sessionId} ${question.since}`;
          return <Row key={key} question={question} isOver={isOver} />;
        })}
      </ul>
    </section>
  );
}

function Row({
  question,
  isOver,
}: {
  readonly question: Approval;
  /** True if the request is no longer pending: it was decided here or elsewhere, or it expired. */
  readonly isOver: boolean;
}): JSX.Element {
  const { overview, nameOf } = useCluster();
  const { self, at: now } = overview;
  const { sessionId, key, purpose, asker, command, details, needs, since, until } = question;
  return (
    <li>
      <p>
        <Caller of={{ name: nameOf(asker) }} /> requests {purpose} for key{' '}
        <span class="name">{key}</span>{' '}
        <small>
          {ago(since, now)}
          {!isOver && `, expires in ${span(now, until)}`}
        </small>
      </p>
      <Details rows={details} />
      {purpose === 'permanent retirement' && <KeyUsage of={{ sessionId }} />}
      {isOver ? (
        <Outcome sessionId={sessionId} />
      ) : (
        <>
          <p class="soft">
            This request needs {counted(needs, 'more approval')}. To decide it, the owner of{' '}
            {nameOf(self)} runs one of these commands there:
          </p>
          <Command text={command} />
          <Command text={command.replace('approve', 'deny')} />
        </>
      )}
    </li>
  );
}

type Change = NonNullable<Routes['GET /v1/sessions/{id}']['result']['change']>;

function outcomeText({ state, answer, needs, reason }: Change, host: string): string {
  if (state === 'done') return 'Approved, and in effect.';
  if (state === 'over') return `Not applied: ${reason}`;
  if (state === 'agreed') return `Approved, but not in effect yet${reason ? `: ${reason}` : '.'}`;
  const own =
    answer === 'approved' || answer === 'denied' ? `${capitalized(answer)} on ${host}. ` : '';
  return `${own}It needs ${counted(needs, 'more approval')}.`;
}

/** What became of a key change that no longer waits for this host. */
function Outcome({ sessionId }: { readonly sessionId: string }): JSX.Element {
  const { connector, overview, nameOf } = useCluster();
  const load = async () => ({
    host: nameOf(overview.self),
    ...(await connector.call('GET /v1/sessions/{id}', { path: { id: sessionId } })),
  });
  return (
    <Loaded query={useQuery(sessionId, load)}>
      {({ change, host }) => (
        <p class="name">
          <Text of={change ? outcomeText(change, host) : 'The outcome is unknown.'} />
        </p>
      )}
    </Loaded>
  );
}
