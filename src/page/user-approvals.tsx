/**
 * The requests that wait for the logged-in user's approval. They come from the local server of
 * `bzzz ui`, which decodes them and signs the approvals.
 * @module
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { callerText } from '../base/caller-text.ts';
import { counted } from '../base/counted.ts';
import { escapeText } from '../base/escape.ts';
import type { LocalRequest, LocalRequests, LocalReview } from '../client/local-approvals.ts';
import { decodeError } from '../client/responses.ts';
import { Answer, Note, Requester, useStableRows } from './approvals.tsx';
import { Command } from './command.tsx';
import { Details } from './details.tsx';
import { ago, errorText, span } from './labels.ts';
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
