/**
 * What waits for this host's operator.
 * @module
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { counted } from '../base/counted.ts';
import { escapeText } from '../base/escape.ts';
import type { Connector } from '../client/types.ts';
import { Command } from './command.tsx';
import { type DetailRows, Details } from './details.tsx';
import { ago, type Called, type Overview, span } from './words.ts';

type Question = Overview['questions'][number];

interface Props {
  readonly questions: readonly Question[];
  readonly called: Called;
  readonly now: string;
  readonly connector: Connector;
  /** Says something to people who hear the page. */
  readonly say: (text: string) => void;
}

/** So long the answers stay in sight after the last one. */
const STAY_MS = 5_000;

/**
 * Signatures are answered here, changes of keys on the host. New questions come below, and answered
 * ones stay while others wait, so that no button moves to where somebody is about to click.
 */
export function Questions({ questions, ...props }: Props): JSX.Element | null {
  const [shown, setShown] = useState<readonly Question[]>([]);
  const waiting = questions.map(({ sessionId }) => sessionId);
  const newest = new Map(questions.map((question) => [question.sessionId, question]));
  const known = new Set(shown.map(({ sessionId }) => sessionId));
  const news = questions.filter(({ sessionId }) => !known.has(sessionId)).reverse();
  useEffect(() => {
    if (news.length > 0) {
      setShown([...shown, ...news]);
      props.say(
        `${counted(news.length, 'question')} for you: ${news.map((one) => one.key).join()}`,
      );
    }
    if (waiting.length > 0) return undefined;
    const timer = setTimeout(() => setShown([]), STAY_MS);
    return () => clearTimeout(timer);
  }, [waiting.join()]);
  const all = [...shown, ...news];
  if (all.length === 0) return null;
  return (
    <section aria-labelledby="questions" class="urgent">
      <h2 id="questions">Waiting for your word</h2>
      <ul>
        {all.map((seen) => {
          const { sessionId } = seen;
          const question = newest.get(sessionId) ?? seen;
          const isOver = !waiting.includes(sessionId);
          return <Row key={sessionId} question={question} isOver={isOver} {...props} />;
        })}
      </ul>
    </section>
  );
}

/** What becomes of a yes. */
function needsText(needs: number, isSignature: boolean): string {
  if (needs > 1) return `${needs} people still have to say yes; yours counts as one.`;
  return isSignature
    ? 'With your yes it is signed at once. After a no, other holders may still sign.'
    : 'Your yes decides it.';
}

const errorText = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);

function Row({
  question,
  isOver,
  called,
  now,
  connector,
  say,
}: Omit<Props, 'questions'> & {
  readonly question: Question;
  /** It was answered, here or elsewhere, or given up. */
  readonly isOver: boolean;
}): JSX.Element {
  const { sessionId, key, purpose, asker, message, command, needs, since, until } = question;
  const [state, setState] = useState<{ readonly text: string; readonly isOver: boolean }>();
  const [details, setDetails] = useState<DetailRows | undefined>(question.details);
  const [failure, setFailure] = useState<string>();
  const load = (): void => {
    setFailure(undefined);
    connector.call('GET /v1/sessions/{id}/review', { path: { id: sessionId } }).then(
      (review) => setDetails(review.details),
      (thrown: unknown) => setFailure(errorText(thrown)),
    );
  };
  useEffect(() => {
    if (message !== null) load();
  }, [sessionId]);
  const answer = async (word: 'approve' | 'deny'): Promise<void> => {
    setState({ text: 'sending…', isOver: true });
    const input = { path: { id: sessionId } };
    try {
      if (word === 'approve') await connector.call('POST /v1/sessions/{id}/approve', input);
      else await connector.call('POST /v1/sessions/{id}/deny', { ...input, body: {} });
      const text = word === 'approve' ? 'You said yes.' : 'You said no.';
      setState({ text, isOver: true });
      say(`${text} ${key}`);
    } catch (thrown) {
      const text = errorText(thrown);
      setState({ text, isOver: false });
      say(text);
    }
  };
  // Who hears the page meets all buttons by their names alone.
  const forWhom = (
    <span class="out">
      {' '}
      with {key} for {called(asker)}
    </span>
  );
  return (
    <li>
      <p>
        <span class="name">{called(asker)}</span> asks{' '}
        {message === null ? (
          <>
            for {purpose} <span class="name">{key}</span>
          </>
        ) : (
          <>
            to sign with <span class="name">{key}</span>
            {purpose !== '' && (
              <>
                , for “<bdi>{escapeText(purpose)}</bdi>”
              </>
            )}
          </>
        )}{' '}
        <small>
          {ago(since, now)}, waits {span(now, until)} more
        </small>
      </p>
      {message?.text !== undefined && <p>{message.text}</p>}
      {/* What no form fits is described by its size and hash already. */}
      {message !== null && message.form !== 'raw' && (
        <p class="soft">
          message of {message.size} bytes, SHA-256 <code>{message.hash}</code>
        </p>
      )}
      {question.meta !== undefined && (
        <p class="soft">
          requester's note, unverified: “<bdi>{escapeText(question.meta)}</bdi>”
        </p>
      )}
      {details !== undefined && <Details rows={details} />}
      {failure !== undefined && !isOver && (
        <p>
          Cannot show the message: {failure}{' '}
          <button type="button" class="small" onClick={load}>
            Retry
          </button>
        </p>
      )}
      {needs !== null && <p class="soft">{needsText(needs, message !== null)}</p>}
      {command !== null ? (
        <>
          <Command text={command} />
          <Command text={command.replace('approve', 'deny')} />
        </>
      ) : (
        <div class="answer">
          <button
            type="button"
            class="main"
            disabled={details === undefined || isOver || state?.isOver === true}
            onClick={() => void answer('approve')}
          >
            Yes, sign{forWhom}
          </button>
          <button
            type="button"
            disabled={isOver || state?.isOver === true}
            onClick={() => void answer('deny')}
          >
            No{forWhom}
          </button>
        </div>
      )}
      {(isOver || state !== undefined) && (
        <p class="soft">{state?.text ?? 'It does not wait any more.'}</p>
      )}
    </li>
  );
}
