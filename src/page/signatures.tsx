/**
 * The list of the overview's recent signatures.
 * @module
 */
import type { JSX } from 'preact';
import { loginCaller } from '../access/types.ts';
import { callerName } from '../base/caller-text.ts';
import { Caller } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { ago, type Overview, withNames } from './labels.ts';
import { Text } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';

const OUTCOMES = { ok: 'Signed', refused: 'Refused', failed: 'Failed' } as const;

/** Lists signing requests with their requester, purpose and outcome. */
export function SignatureList({ signatures }: Pick<Overview, 'signatures'>): JSX.Element {
  const { overview, nameOf } = useCluster();
  const { shown, button } = useTruncatedList(signatures, 5);
  if (signatures.length === 0) return <p class="empty">No recent signatures on this host.</p>;
  return (
    <>
      <ul>
        {shown.map(({ time, key, asker, user, attribution, purpose, what, outcome, reason }) => (
          <li key={time + key}>
            <div class="row">
              <span>
                {user && (
                  <>
                    <Caller of={callerName(loginCaller(user), attribution ?? 'reported')} /> via{' '}
                  </>
                )}
                <span class={user ? '' : 'name'}>{nameOf(asker)}</span> requested a signature with
                key{' '}
                <span class="name">
                  <Text of={key} />
                </span>
                {purpose !== '' && (
                  <>
                    {' '}
                    for “<Text of={purpose} />”
                  </>
                )}
              </span>
              <small class={outcome === 'ok' ? '' : 'state bad'}>
                {OUTCOMES[outcome]} {ago(time, overview.at)}
              </small>
            </div>
            {what !== null && (
              <p class="soft line">
                <Text of={what} />
              </p>
            )}
            {reason !== null && (
              <p class="soft">
                <Text of={withNames(reason, nameOf)} />
              </p>
            )}
          </li>
        ))}
      </ul>
      {button}
    </>
  );
}
