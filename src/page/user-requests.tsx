/**
 * Polls `bzzz ui` for the requests that need approval by users, and remembers those that their hosts
 * no longer list.
 * @module
 */
import { useEffect, useState } from 'preact/hooks';
import type { LocalRequest, LocalRequests } from '../client/local-approvals.ts';
import { errorText } from './labels.ts';
import { callLocal } from './local-server.tsx';
import { isLocalLogin } from './token.ts';

const POLL_MS = 2_000;
/** The most requests that stay listed after their hosts have forgotten them. */
const MAX_FORGOTTEN = 128;

export interface UserRequest extends Omit<LocalRequest, 'state'> {
  /** `unknown`: it was pending, and has ended without this page seeing how. */
  readonly state: LocalRequest['state'] | 'unknown';
  /** Set if the request's host could not be asked, so that this is its last known state. */
  readonly isOld?: boolean;
}

export interface UserRequests extends Omit<LocalRequests, 'requests'> {
  /** The requests that wait for this user. */
  readonly requests: readonly UserRequest[];
  readonly all: readonly UserRequest[];
}

/** Adds the earlier requests that a listing lacks. Only a host that responds can end a request. */
function withEarlier(listing: LocalRequests, earlier: readonly UserRequest[]): UserRequests {
  const listed = new Set(listing.requests.map(({ sessionId }) => sessionId));
  const missing = earlier.filter(({ sessionId }) => !listed.has(sessionId));
  // A failure without a host is that of `bzzz ui` itself.
  const mayStillWait = ({ state, asker, until }: UserRequest): boolean =>
    state === 'waiting' &&
    Date.parse(until) > Date.now() &&
    listing.failures.some(({ peerId = asker }) => peerId === asker);
  const forgotten = missing
    .filter((one) => !mayStillWait(one))
    .slice(0, MAX_FORGOTTEN)
    .map(
      (one): UserRequest => ({ ...one, state: one.state === 'waiting' ? 'unknown' : one.state }),
    );
  const old = missing.filter(mayStillWait).map((one): UserRequest => ({ ...one, isOld: true }));
  const all = [...listing.requests, ...old, ...forgotten].sort(
    (a, b) => Date.parse(b.since) - Date.parse(a.since),
  );
  return { ...listing, all, requests: all.filter((one) => one.state === 'waiting' && one.isMine) };
}

/** Polls for the requests. There are none unless the page belongs to a login. */
export function useUserRequests(): UserRequests {
  const [state, setState] = useState(() =>
    withEarlier({ requests: [], hosts: [], failures: [] }, []),
  );
  useEffect(() => {
    let isStopped = false;
    const poll = async (): Promise<void> => {
      if (isStopped) return;
      await callLocal<LocalRequests>('approvals').then(
        (listing) => setState(({ all }) => withEarlier(listing, all)),
        (thrown: unknown) => {
          const failures = [{ peerId: undefined, name: 'any host', error: errorText(thrown) }];
          setState(({ all, hosts }) => withEarlier({ requests: [], hosts, failures }, all));
        },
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
