/**
 * A host replacement in the web UI: one item for all the key changes that move a lost host's keys
 * to a new host. Unlike a single key change, it can be approved with the scope `replace`.
 * @module
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { deciderText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { LIMITS } from '../base/limits.ts';
import { keyStateText, movedCount } from '../mpc/replacement/underway.ts';
import { useCluster } from './cluster.tsx';
import { type NameLookup, type Replacement, withNames } from './labels.ts';
import { Card, Properties } from './layout.tsx';
import { Failure } from './loaded.tsx';
import { Text, TextWithCode } from './text.tsx';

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

/** Counts the keys that have yet to move by their state, in the words of `bzzz roster replace`. */
function progressLines({ keys }: Replacement, nameOf: NameLookup): readonly string[] {
  const remaining = keys.filter(({ state, changes }) => state !== 'done' && changes.length > 0);
  const groups = Map.groupBy(remaining, (key) => {
    const text = keyStateText(key, joinNames(key.waitingFor.map(nameOf).sort()));
    // The missing steps have their own lines.
    const reason = key.state === 'offline' ? undefined : key.reason;
    return reason === undefined ? text : `${text}: ${withNames(reason, nameOf)}`;
  });
  return [...groups].map(([text, { length }]) => `${counted(length, 'key')} ${text}`);
}

function preparationText(
  { peerId, command, unlisted = [] }: NonNullable<Replacement['preparations']>[number],
  nameOf: NameLookup,
): string {
  const owner = `The owner of ${nameOf(peerId)}`;
  return command === 'recovery unlock'
    ? `${owner} must unlock it with its recovery key.`
    : `${owner} must add ${joinNames(unlisted.map(nameOf).sort())} to its recovery list.`;
}

const linesOf = (texts: readonly string[]): JSX.Element[] =>
  texts.map((text) => (
    <div key={text}>
      <TextWithCode of={text} />
    </div>
  ));

export function ReplacementCard(props: {
  readonly of: Replacement;
  readonly announce: (text: string) => void;
}): JSX.Element {
  const { connector, overview, nameOf, may, isLost, reload } = useCluster();
  const latest = props.of;
  // The list under review changes only on request, so that an approval covers only what was shown.
  const [reviewed, setReviewed] = useState(latest);
  const [reason, setReason] = useState('');
  const [answer, setAnswer] = useState<{ readonly text?: string; readonly error?: unknown }>({});
  const known = new Set(changesOf(reviewed));
  const isWaiting = latest.keys.some((key) => key.answer === 'waiting');
  const isOutdated = isWaiting && changesOf(latest).some((id) => !known.has(id));
  // The card then lists the decision. If that expires, the buttons must work again.
  useEffect(() => {
    if (!isWaiting) setAnswer({});
  }, [isWaiting]);
  const decide = async (decision: 'Approved' | 'Denied'): Promise<void> => {
    setAnswer({ text: 'Sending…' });
    const path = { id: latest.id };
    try {
      if (decision === 'Approved') {
        const body = { changes: [...known], reason };
        await connector.call('POST /v1/replacements/{id}/approve', { path, body });
      } else await connector.call('POST /v1/replacements/{id}/deny', { path, body: { reason } });
      setAnswer({ text: `${decision} for ${nameOf(overview.self)}.` });
      reload();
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
  const progress = progressLines(latest, nameOf);
  const missing = (latest.preparations ?? []).map((one) => preparationText(one, nameOf));
  const isSent = answer.text !== undefined;
  return (
    <Card
      title={`Replace ${joinNames(pairs)}`}
      isUrgent={latest.pending}
      action={<small>{movedCount(latest)} moved</small>}
    >
      <Properties
        of={{
          'New host': latest.hosts.map((pair) => (
            <code key={pair.new} class="rule">
              {pair.new}
            </code>
          )),
          Progress: progress.length > 0 && linesOf(progress),
          'Missing steps': missing.length > 0 && (
            <>
              {linesOf(missing)}
              <small>
                Until then, protected keys do not move, even if they are approved. The commands are
                listed under “Remaining steps”.
              </small>
            </>
          ),
          Decisions:
            latest.decisions.length > 0 &&
            latest.decisions.map(({ peerId, state, by, reason: why }) => (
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
      {isWaiting && !may('replace') && (
        <p class="soft">
          You cannot decide on this replacement here. That takes the owner of{' '}
          <Text of={nameOf(overview.self)} />, or a token of that host with the scope{' '}
          <code>replace</code>.
        </p>
      )}
      {isWaiting && may('replace') && (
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
            disabled={isSent || isLost}
            onClick={() => void decide('Approved')}
          >
            Approve replacement
          </button>
          <button type="button" disabled={isSent || isLost} onClick={() => void decide('Denied')}>
            Deny replacement
          </button>
        </div>
      )}
      {isSent && isWaiting && <p class="soft">{answer.text}</p>}
      {answer.error !== undefined && <Failure error={answer.error} />}
    </Card>
  );
}
