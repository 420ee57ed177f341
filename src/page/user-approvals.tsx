/**
 * The requests that wait for the logged-in user's approval. They come from the local server of
 * `bzzz ui`, which decodes them and signs the approvals.
 * @module
 */

import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { loginCaller } from '../access/types.ts';
import { callerName, callerText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { escapeText } from '../base/escape.ts';
import { LIMITS } from '../base/limits.ts';
import type { LocalReview } from '../client/local-approvals.ts';
import { useStableRows } from './approvals.tsx';
import { Caller } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { Details } from './details.tsx';
import { ago, errorText, span } from './labels.ts';
import { Card } from './layout.tsx';
import { Loaded } from './loaded.tsx';
import { callLocal } from './local-server.tsx';
import { Text } from './text.tsx';
import { isPayment, Totals } from './totals.tsx';
import { useTruncatedList } from './truncated-list.tsx';
import { useQuery } from './use-query.tsx';
import type { UserRequest, UserRequests } from './user-requests.tsx';

/** How often a pending payment's totals are read. Each read asks the key's holders. */
const TOTALS_MS = 10_000;
type Announce = (text: string) => void;

/**
 * The reasons that were typed but not sent, by the request's content. A requester whose host stalls
 * sends the same request again, with a new ID.
 */
const drafts = new Map<string, string>();

export function UserApprovals({
  of: { requests, all, hosts, failures },
  announce,
}: {
  readonly of: UserRequests;
  readonly announce: Announce;
}): JSX.Element {
  const rows = useStableRows(requests, announce);
  const latest = new Map(all.map((one) => [one.sessionId, one]));
  const shown = new Set(rows.map(({ question }) => question.sessionId));
  const hostOf = ({ asker }: UserRequest): string =>
    hosts.find(({ peerId }) => peerId === asker)?.name ?? asker;
  return (
    <>
      {rows.length > 0 && (
        <Card title="Waiting for your approval" isUrgent>
          <ul>
            {rows.map(({ question }) => (
              <Row
                key={question.sessionId}
                request={latest.get(question.sessionId) ?? { ...question, state: 'unknown' }}
                host={hostOf(question)}
                announce={announce}
              />
            ))}
          </ul>
        </Card>
      )}
      {failures.map(({ name, error }) => (
        <p key={name} class="soft">
          Cannot list the pending approvals of <Text of={`${name}: ${error}`} />
        </p>
      ))}
      <OtherRequests all={all.filter(({ sessionId }) => !shown.has(sessionId))} hostOf={hostOf} />
    </>
  );
}

/** The requests that have ended, or that wait for other users. */
function OtherRequests(props: {
  readonly all: readonly UserRequest[];
  readonly hostOf: (request: UserRequest) => string;
}): JSX.Element | null {
  const { shown, button } = useTruncatedList(props.all, 3);
  if (shown.length === 0) return null;
  return (
    <Card title="Recent requests">
      <ul>
        {shown.map((request) => (
          <li key={request.sessionId}>
            <Heading of={request} host={props.hostOf(request)} />
            <Status of={request} host={props.hostOf(request)} />
          </li>
        ))}
      </ul>
      {button}
    </Card>
  );
}

function Heading(props: { readonly of: UserRequest; readonly host: string }): JSX.Element {
  const { user, key, isDecryption, state, since, until, meta } = props.of;
  const now = new Date().toISOString();
  return (
    <>
      <p>
        <Caller of={callerName(loginCaller(user), 'reported')} /> on <Text of={props.host} />{' '}
        {state === 'waiting' ? 'requests' : 'requested'} a{' '}
        {isDecryption ? 'decryption' : 'signature'} with key <span class="name">{key}</span>{' '}
        <small>
          {ago(since, now)}
          {state === 'waiting' && until > now && `, expires in ${span(now, until)}`}
        </small>
      </p>
      {meta !== undefined && (
        <p class="soft">
          Note from the requester (not verified): “<bdi>{escapeText(meta)}</bdi>”
        </p>
      )}
    </>
  );
}

function statusText({ state, needs, decisions, isOld }: UserRequest, host: string): string {
  const by = (wanted: 'approved' | 'denied'): string =>
    joinNames(
      decisions
        .filter((one) => one.state === wanted)
        .map((one) => `${callerText(one.by)}${one.reason ? ` (“${one.reason}”)` : ''}`),
    );
  switch (state) {
    case 'waiting': {
      if (isOld) return `Pending when ${host} last responded. Retrying…`;
      const given = by('approved') && `Approved by ${by('approved')}, according to ${host}. `;
      return `${given}This request needs ${counted(needs, 'more approval')}. One denial ends it.`;
    }
    case 'approved':
      return `Approved by ${by('approved')}.`;
    case 'denied':
      return `Denied by ${by('denied')}.`;
    case 'expired':
      return 'Expired without enough approvals.';
    case 'cancelled':
      return 'Canceled. If the requester tries again, that is a new request.';
    case 'unknown':
      return `The outcome is unknown, because ${host} has not reported it. The audit log has any decision.`;
  }
}

const Status = (props: { readonly of: UserRequest; readonly host: string }): JSX.Element => (
  <p class={props.of.state === 'waiting' && !props.of.isOld ? 'soft' : 'name'}>
    <Text of={statusText(props.of, props.host)} />
  </p>
);

function Row(props: {
  readonly request: UserRequest;
  readonly host: string;
  readonly announce: Announce;
}): JSX.Element {
  const { request, host, announce } = props;
  const { sessionId, key, user, state } = request;
  const isOver = state !== 'waiting' || !request.isMine;
  // An ID determines its message, and hosts audit each read of one. They forget it once it has ended.
  const cache = useRef<LocalReview>(null);
  const query = useQuery(sessionId, async () => {
    if (state === 'waiting')
      cache.current ??= await callLocal<LocalReview>(`approvals/${sessionId}`);
    return cache.current;
  });
  return (
    <li>
      <Heading of={request} host={host} />
      <Loaded query={query}>
        {(review) =>
          review && (
            <>
              <p>{review.text}</p>
              <Details rows={[...review.details, { name: 'ID', values: [sessionId] }]} />
              {isPayment(review.form) && <PaymentTotals of={request} form={review.form} />}
              {review.needsFile && !isOver && (
                <Command text={`bzzz session approve ${sessionId} --file FILE`} />
              )}
            </>
          )
        }
      </Loaded>
      <Status of={request} host={host} />
      <Answer
        from={user}
        keyName={key}
        content={query.value && JSON.stringify([user, request.keyId, query.value])}
        mayApprove={query.value?.needsFile === false}
        isOver={isOver}
        isReachable={!request.isOld}
        send={(decision, reason) => callLocal(`approvals/${sessionId}/${decision}`, reason)}
        announce={announce}
      />
    </li>
  );
}

function PaymentTotals(props: { readonly of: UserRequest; readonly form: string }): JSX.Element {
  const { keyId, user, state } = props.of;
  const { connector } = useCluster();
  const load = () => connector.call('GET /v1/keys/{name}', { path: { name: keyId } });
  const key = useQuery(keyId, load, `${state} ${Math.floor(Date.now() / TOTALS_MS)}`);
  return (
    <>
      <p class="name">
        Remaining totals{state === 'waiting' && ', before this payment'} (reported by one host)
      </p>
      <Loaded query={key}>
        {(value) => <Totals of={value} payment={{ form: props.form, user }} />}
      </Loaded>
    </>
  );
}

interface AnswerProps {
  readonly announce: Announce;
  readonly from: string;
  readonly keyName: string;
  /** Equal for requests that differ only in their IDs. Absent until the message has loaded. */
  readonly content: string | null | undefined;
  /** False until the message is displayed. */
  readonly mayApprove: boolean;
  readonly isOver: boolean;
  /** False while the request's host does not respond. The reason stays editable. */
  readonly isReachable: boolean;
  readonly send: (decision: 'approve' | 'deny', reason: string) => Promise<unknown>;
}

/** The buttons that approve and deny a request. */
function Answer(props: AnswerProps): JSX.Element {
  const { from, keyName, content, mayApprove, isOver, isReachable, send, announce } = props;
  const [state, setState] = useState<{ readonly text: string; readonly isOver: boolean }>();
  const [typed, setTyped] = useState<string>();
  const reason = typed ?? (content && drafts.get(content)) ?? '';
  const setReason = (text: string): void => {
    setTyped(text);
    if (content) drafts.set(content, text);
  };
  const isClosed = isOver || state?.isOver === true;
  const answer = async (decision: 'approve' | 'deny'): Promise<void> => {
    setState({ text: 'Sending…', isOver: true });
    try {
      await send(decision, reason);
      setTyped(reason);
      if (content) drafts.delete(content);
      const text = decision === 'approve' ? 'You approved it.' : 'You denied it.';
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
            disabled={isClosed}
            onInput={(event) => setReason(event.currentTarget.value)}
          />
        </label>
        <button
          type="button"
          class="main"
          disabled={!mayApprove || !isReachable || isClosed}
          onClick={() => void answer('approve')}
        >
          Approve{buttonContext}
        </button>
        <button
          type="button"
          disabled={!isReachable || isClosed}
          onClick={() => void answer('deny')}
        >
          Deny{buttonContext}
        </button>
      </div>
      {state !== undefined && (
        <p class="soft">
          <Text of={state.text} />
        </p>
      )}
    </>
  );
}
