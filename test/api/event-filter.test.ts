/** Filtering of events by kind, session, state and role. */
import { expect, it } from 'vitest';
import { type EventQuery, eventFilter } from '../../src/api/operations/event-filter.ts';

const approval = {
  kind: 'session.progress',
  data: { sessionId: 'abcd', state: 'waiting', requester: 'x' },
};
const completed = { kind: 'session.completed', data: { sessionId: 'cdef', author: 'shelf' } };
const peer = { kind: 'peer.connected', data: { peerId: 'shelf' } };
const roleOf = (id: string | undefined) => (id === 'shelf' ? 'delegate' : 'persistent');

it.each<[EventQuery, readonly object[]]>([
  [{}, [approval, completed, peer]],
  [{ kind: 'session.' }, [approval, completed]],
  [{ session: 'ab' }, [approval]],
  [{ state: 'waiting' }, [approval]],
  [{ state: 'completed' }, [completed]],
  [{ role: 'delegate' }, [completed, peer]],
  // Events that name no peer are matched against this host's role.
  [{ role: 'persistent' }, [approval]],
  [{ kind: 'session.', session: 'cd', state: 'completed', role: 'delegate' }, [completed]],
  [{ session: 'cd', state: 'waiting' }, []],
])('%j', (query, expected) => {
  expect([approval, completed, peer].filter(eventFilter(query, roleOf))).toEqual(expected);
});
