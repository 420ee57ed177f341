/**
 * A host replacement in the web UI: one item for all the key changes that move a lost host's keys
 * to a new host. Unlike a single key change, it can be approved with the scope `replace`.
 * @module
 */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { deciderText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { LIMITS } from '../base/limits.ts';
import { Failure, type Query, useCluster } from './cluster.tsx';
import { type NameLookup, type Replacement, withNames } from './labels.ts';
import { Card, Properties } from './layout.tsx';
import { Text } from './text.tsx';

type Key = Replacement['keys'][number];

/** A longer list of key names starts collapsed. */
const OPEN_UP_TO = 30;

const changesOf = ({ keys }: Replacement): string[] => keys.flatMap(({ changes }) => changes);

/** Describes what happens to a key. Keys with the same text are listed together. */
function outcomeText(key: Key, nameOf: NameLookup): string {
  const names = (peers: readonly string[]): string => joinNames(peers.map(nameOf).sort());
  const { holders, requesters, threshold, reason, state } = key;
  if (state === 'done') return 'moved';
  if (key.changes.length === 0) return `will not move: ${withNames(reason ?? state, nameOf)}`;
  return [
    `will have holders ${names(holders)} (${threshold} of ${holders.length})`,
    names(requesters) === names(holders) ? '' : `requesters ${names(requesters)}`,
    key.losesHolder ? 'one holder fewer, because the new host is a holder already' : '',
  ]
    .filter((part) => part !== '')
    .join('; ');
}

export function ReplacementCard(props: {
  readonly of: Replacement;
  readonly announce: (text: string) => void;
}): JSX.Element {
  const { connector, nameOf } = useCluster();
  const latest = props.of;
  // The list under review changes only on request, so that an approval covers only what was shown.
  const [reviewed, setReviewed] = useState(latest);
  const [reason, setReason] = useState('');
  const [answer, setAnswer] = useState<Query<string>>({});
  const known = new Set(changesOf(reviewed));
  const isWaiting = latest.keys.some((key) => key.answer === 'waiting');
  const isOutdated = isWaiting && changesOf(latest).some((id) => !known.has(id));
  const decide = async (decision: 'Approved' | 'Denied'): Promise<void> => {
    setAnswer({ value: 'Sending…' });
    const path = { id: latest.id };
    try {
      if (decision === 'Approved') {
        const body = { changes: [...known], reason };
        await connector.call('POST /v1/replacements/{id}/approve', { path, body });
      } else await connector.call('POST /v1/replacements/{id}/deny', { path, body: { reason } });
      setAnswer({ value: `${decision}.` });
      props.announce(`${decision} the host replacement.`);
    } catch (error) {
      setAnswer({ error });
    }
  };
  const review = (): void => {
    setReviewed(latest);
    setAnswer({});
  };
  const groups = Map.groupBy((isWaiting ? reviewed : latest).keys, (key) =>
    outcomeText(key, nameOf),
  );
  const pairs = latest.hosts.map((pair) => `${nameOf(pair.old)} with ${nameOf(pair.new)}`);
  const waitingFor = [...new Set(latest.keys.flatMap((key) => key.waitingFor))].map(nameOf);
  const moved = latest.keys.filter(({ state }) => state === 'done').length;
  const isSent = answer.value !== undefined;
  return (
    <Card
      title={`Replace ${joinNames(pairs)}`}
      isUrgent={latest.pending}
      action={<small>{`${moved} of ${counted(latest.keys.length, 'key')} moved`}</small>}
    >
      <Properties
        of={{
          'New host': latest.hosts.map((pair) => (
            <code key={pair.new} class="rule">
              {pair.new}
            </code>
          )),
          'Waiting for': joinNames(waitingFor),
          Decisions: latest.decisions.map(({ peerId, state, by, reason: why }) => (
            <div key={peerId}>
              <Text of={`${state} by ${deciderText(by, nameOf(peerId))}${why && `: ${why}`}`} />
            </div>
          )),
        }}
      />
      {[...groups].map(([text, keys]) => (
        <details key={text} open={keys.length <= OPEN_UP_TO}>
          <summary>
            <Text of={`${counted(keys.length, 'key')} ${text}`} />
          </summary>
          <code>
            <Text of={keys.map(({ name }) => name).join(', ')} />
          </code>
        </details>
      ))}
      {isOutdated && (
        <p class="notice">
          The list of changes is out of date.{' '}
          <button type="button" class="small" onClick={review}>
            Show the new list
          </button>
        </p>
      )}
      {isWaiting && (
        <div class="answer">
          <label>
            Reason (optional)<span class="out"> for the replacement</span>
            <input
              type="text"
              value={reason}
              maxLength={LIMITS.policyReasonBytes}
              disabled={isSent}
              onInput={(event) => setReason(event.currentTarget.value)}
            />
          </label>
          <button
            type="button"
            class="main"
            disabled={isSent}
            onClick={() => void decide('Approved')}
          >
            Approve replacement
          </button>
          <button type="button" disabled={isSent} onClick={() => void decide('Denied')}>
            Deny replacement
          </button>
        </div>
      )}
      {isSent && <p class="soft">{answer.value}</p>}
      {answer.error !== undefined && <Failure error={answer.error} />}
    </Card>
  );
}
