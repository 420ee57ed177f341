/**
 * Web UI component that shows what remains of the totals in the rules of a key and of its users.
 * @module
 */
import type { JSX } from 'preact';
import type { Routes } from '../client/types.ts';
import { splitRule } from '../mpc/policy/formats/limit.ts';
import { useCluster } from './cluster.tsx';
import { Text } from './text.tsx';

type Key = Routes['GET /v1/keys/{name}']['result'];

/** Whether the rules for a message format can have totals. */
export const isPayment = (form: string): boolean => /-tx$|^eth-typed$/.test(form);

/** A payment is recorded on a majority of the holders, so any half of them knows of it. */
function mayMissPayments({ parties, redundancy }: Key): boolean {
  const absent = redundancy?.holders.filter(
    ({ problem }) => problem === 'offline' || problem === 'removed',
  );
  return (absent?.length ?? 0) > parties.length / 2;
}

/** @param props.payment selects the totals of one message format, and of one user. */
export function Totals(props: {
  readonly of: Key;
  readonly payment?: { readonly form: string; readonly user: string };
}): JSX.Element {
  const { of: key, payment } = props;
  const { overview, nameOf } = useCluster();
  const { self, user: viewer, caller } = overview;
  if (!key.requesters.includes(self) && !key.parties.some(({ peerId }) => peerId === self)) {
    return (
      <p class="soft">
        Unknown, because {nameOf(self)} is neither a holder nor a requester of this key.
      </p>
    );
  }
  const totals = (key.totals ?? []).filter(
    ({ rule, user }) =>
      payment === undefined ||
      (splitRule(rule).form === payment.form && (user ?? payment.user) === payment.user),
  );
  const seesAll = viewer ? viewer.admin : caller?.isOwner === true;
  const owner = payment?.user ?? (viewer ? 'other users' : 'users');
  return (
    <>
      {totals.length > 0 && mayMissPayments(key) && (
        <p class="notice">Most holders are unavailable, so less may remain.</p>
      )}
      {totals.map(({ rule, user, limit, text }) => (
        <div key={`${user} ${rule} ${limit}`}>
          <p>
            <Text of={user === undefined ? text : `${text}, for user ${user}`} />
          </p>
          <code class="rule soft">
            <Text of={rule} />
          </code>
        </div>
      ))}
      {totals.length === 0 && (
        <p>{seesAll ? 'No rule has a total.' : 'No rule of the key has a total.'}</p>
      )}
      {!seesAll && (
        <p class="soft">
          Any totals in the rules of <Text of={owner} /> are hidden from you.
        </p>
      )}
    </>
  );
}
