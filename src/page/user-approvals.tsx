/**
 * The requests that wait for the logged-in user's approval. They come from the local server of
 * `bzzz ui`, which decodes them and signs the approvals.
 * @module
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { callerName, callerText } from '../base/caller-text.ts';
import { counted } from '../base/counted.ts';
import { escapeText } from '../base/escape.ts';
import { LIMITS } from '../base/limits.ts';
import type { LocalRequest, LocalRequests, LocalReview } from '../client/local-approvals.ts';
import { decodeError } from '../client/responses.ts';
import { NOT_PENDING, useStableRows } from './approvals.tsx';
import { Caller } from './caller.tsx';
import { Command } from './command.tsx';
import { Details } from './details.tsx';
import { ago, errorText, span } from './labels.ts';
import { Text } from './text.tsx';
import { isLocalLogin, storedBearer } from './token.ts';

const POLL_MS = 2_000;

type Announce = (text: string) => void;

async function callLocal<T>(path: string, reason?: string): Promise<T> {
  const response = await fetch(`/local/approvals${path}`, {
    headers: { authorization: `Bearer ${storedBearer()}` },
    ...(reason !== undefined && { method: 'POST', body: reason }),
  });
  if (!response.ok) throw decodeError(response.status, await response.text());
  return response.json();
}

/** Polls for the requests. There are none unless the page belongs to a login. */
export function useUserRequests(): LocalRequests {
  const [state, setState] = useState<LocalRequests>({ requests: [], hosts: [], failures: [] });
  useEffect(() => {
    let isStopped = false;
    const poll = async (): Promise<void> => {
      if (isStopped) return;
      await callLocal<LocalRequests>('').then(setState, (thrown: unknown) =>
        setState((last) => ({ ...last, failures: [`bzzz ui: ${errorText(thrown)}`] })),
      );
      setTimeout(poll, POLL_MS);
    };
    if (isLocalLogin()) void poll();
    return () => {
      isStopped = true;
    };
  }, []);
  return state;
}

export function UserApprovals({
  of: { requests, hosts, failures },
  announce,
}: {
  readonly of: LocalRequests;
  readonly announce: Announce;
}): JSX.Element {
  const rows = useStableRows(requests, announce);
  return (
    <>
      {rows.length > 0 && (
        <section aria-labelledby="user-approvals" class="urgent">
          <h2 id="user-approvals">Waiting for your approval</h2>
          <ul>
            {rows.map(({ question, isOver }) => (
              <Row
                key={question.sessionId}
                request={question}
                host={hosts.find(({ peerId }) => peerId === question.asker)?.name ?? question.asker}
                isOver={isOver}
                announce={announce}
              />
            ))}
          </ul>
        </section>
      )}
      {failures.map((text) => (
        <p key={text} class="soft">
          Cannot list the pending approvals of {escapeText(text)}
        </p>
      ))}
    </>
  );
}

function Row({
  request,
  host,
  isOver,
  announce,
}: {
  readonly request: LocalRequest;
  readonly host: string;
  readonly isOver: boolean;
  readonly announce: Announce;
}): JSX.Element {
  const { sessionId, key, requestedBy, isDecryption, needs, since, until } = request;
  const [review, setReview] = useState<LocalReview>();
  const [failure, setFailure] = useState<unknown>();
  const load = (): void => {
    setFailure(undefined);
    callLocal<LocalReview>(`/${sessionId}`).then(setReview, setFailure);
  };
  useEffect(load, [sessionId]);
  const now = new Date().toISOString();
  return (
    <li>
      <p>
        <Requester label={requestedBy} host={host} /> requests a{' '}
        {isDecryption ? 'decryption' : 'signature'} with key <span class="name">{key}</span>{' '}
        <small>
          {ago(since, now)}, expires in {span(now, until)}
        </small>
      </p>
      {review && <p>{review.text}</p>}
      <Note text={request.meta} />
      {review && <Details rows={[...review.details, { name: 'ID', values: [sessionId] }]} />}
      {failure !== undefined && !isOver && (
        <p>
          Cannot load the message: {escapeText(errorText(failure))}{' '}
          <button type="button" class="small" onClick={load}>
            Retry
          </button>
        </p>
      )}
      <p class="soft">This request needs {counted(needs, 'more approval')}. One denial ends it.</p>
      {review?.needsFile && <Command text={`bzzz session approve ${sessionId} --file FILE`} />}
      <Answer
        from={callerText(requestedBy)}
        keyName={key}
        mayApprove={review?.needsFile === false}
        isOver={isOver}
        send={(decision, reason) => callLocal(`/${sessionId}/${decision}`, reason)}
        announce={announce}
      />
    </li>
  );
}

/** Emphasizes the person or program. Without a label, the host itself is the requester. */
const Requester = (props: {
  readonly label: string | undefined;
  readonly host: string;
}): JSX.Element =>
  props.label === undefined ? (
    <Caller of={{ name: props.host }} />
  ) : (
    <>
      <Caller of={callerName(props.label, 'reported')} /> on <Text of={props.host} />
    </>
  );

function Note({ text }: { readonly text: string | undefined }): JSX.Element | null {
  if (text === undefined) return null;
  return (
    <p class="soft">
      Note from the requester (not verified): “<bdi>{escapeText(text)}</bdi>”
    </p>
  );
}

interface AnswerProps {
  readonly announce: Announce;
  readonly from: string;
  readonly keyName: string;
  /** False until the message is displayed. */
  readonly mayApprove: boolean;
  readonly isOver: boolean;
  readonly send: (decision: 'approve' | 'deny', reason: string) => Promise<unknown>;
}

/** The buttons that approve and deny a request, and the outcome. */
function Answer(props: AnswerProps): JSX.Element {
  const { from, keyName, mayApprove, isOver, send, announce } = props;
  const [state, setState] = useState<{ readonly text: string; readonly isOver: boolean }>();
  const [reason, setReason] = useState('');
  const answer = async (decision: 'approve' | 'deny'): Promise<void> => {
    setState({ text: 'Sending…', isOver: true });
    try {
      await send(decision, reason);
      const text = decision === 'approve' ? 'Approved.' : 'Denied.';
      setState({ text, isOver: true });
      announce(`${text} Key: ${keyName}`);
    } catch (thrown) {
      const text = errorText(thrown);
      setState({ text, isOver: false });
      announce(text);
    }
  };
  // Gives each button a distinct accessible name, because screen readers list buttons without
  // context.
  const buttonContext = (
    <span class="out">
      {' '}
      request from {from} for key {keyName}
    </span>
  );
  return (
    <>
      <div class="answer">
        <label>
          Reason (optional){buttonContext}
          <input
            type="text"
            value={reason}
            maxLength={LIMITS.policyReasonBytes}
            disabled={isOver || state?.isOver === true}
            onInput={(event) => setReason(event.currentTarget.value)}
          />
        </label>
        <button
          type="button"
          class="main"
          disabled={!mayApprove || isOver || state?.isOver === true}
          onClick={() => void answer('approve')}
        >
          Approve{buttonContext}
        </button>
        <button
          type="button"
          disabled={isOver || state?.isOver === true}
          onClick={() => void answer('deny')}
        >
          Deny{buttonContext}
        </button>
      </div>
      {(isOver || state !== undefined) && (
        <p class="soft">
          <Text of={state?.text ?? NOT_PENDING} />
        </p>
      )}
    </>
  );
}
