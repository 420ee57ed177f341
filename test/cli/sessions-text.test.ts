/** The text output of `session ls` and `session show`. */
import { expect, it } from 'vitest';
import {
  requestsOf,
  sessionsText,
  sessionText,
} from '../../src/cli/commands/texts/sessions-text.ts';
import type { Context } from '../../src/cli/terminal/context.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { PEER_A, PEER_B, SESSION } from '../api/fake-node.ts';

const START = Date.UTC(2026, 0, 1);
const MINUTE = 60_000;
const at = (minutes: number): string => new Date(START + minutes * MINUTE).toISOString();
const called = (peer: string): string => (peer === PEER_B ? 'shelf' : 'attic');
const context = { full: false, tableWidth: 100 } as Context;

/** Returns a ten-minute signing session of one request. */
const signing = (id: string, minute: number, state: string): SessionResponse => ({
  ...SESSION,
  sessionId: id.repeat(32),
  state,
  key: 'release',
  purpose: 'release signing',
  requester: PEER_A,
  askId: 'aa'.repeat(8),
  messageHash: '9f86d081'.repeat(8),
  createdAt: at(minute),
  expiresAt: at(minute + 10),
});

it('a shared session has its count, and says where to find the outcomes', () => {
  const { messageHash: _, ...session } = signing('05', 0, 'completed');
  const items = ['0a', '0b'].map((byte) => ({ messageHash: byte.repeat(32), requestId: byte }));
  const shared = { ...session, items };
  expect(sessionsText(context, [shared], called, START)).toContain('sign 2 messages');
  const text = sessionText(context, shared, called);
  expect(text).toContain('completed if any of its messages was signed');
  expect(text).toContain(`bzzz audit --action key.signed --contains ${shared.sessionId} `);
  expect(sessionText(context, signing('06', 0, 'completed'), called)).not.toContain('bzzz audit');
});

it('a request takes one line and has the age of its first session', () => {
  const waiting = { ...signing('04', 20, 'ready'), waitingFor: [PEER_B] };
  const earlier = [signing('03', 10, 'expired'), signing('02', 0, 'expired')];
  // A separate request for the same message, an hour earlier.
  const other = { ...signing('01', -60, 'expired'), askId: 'bb'.repeat(8) };
  const sessions = [waiting, ...earlier, other];
  expect(requestsOf(sessions).map(({ session }) => session.sessionId.slice(0, 2))).toEqual([
    ...['04', '01'],
  ]);
  expect(sessionsText(context, sessions, called, START + 25 * MINUTE)).toBe(
    [
      'SESSION           KEY      TYPE           REQUESTER  STATE    AGE',
      '0404040404040404  release  sign 9f86d081  attic      waiting  25m',
      '0101010101010101  release  sign 9f86d081  attic      expired  1h 25m',
      '',
    ].join('\n'),
  );
});

it('a session shows the message, requester and key, even after it has ended', () => {
  const text = sessionText(context, signing('01', 0, 'completed'), called);
  expect(text).toMatch(/^key +release$/m);
  expect(text).toMatch(/^purpose +release signing$/m);
  expect(text).toMatch(/^message +SHA-256 (?:9f86d081){8}$/m);
  expect(text).toContain(`attic ${PEER_A}`);
});

it("the requester's note is marked as unverified, and cannot leave its quotes or its line", () => {
  const meta = 'ok" \u2028state completed';
  const shown = 'requester\'s note, unverified: "ok\\" \\u2028state completed"\n';
  const request = {
    key: 'release',
    what: { form: 'raw', text: 'x', fields: {} } as const,
    requester: PEER_A,
    messageHash: '',
    messageSize: 1,
  };
  const approval = { ...request, state: 'waiting', meta } as const;
  const session = { ...signing('01', 0, 'ready'), meta, approval };
  expect(sessionText(context, session, called)).toContain(shown);
  expect(sessionsText(context, [session], called, START)).toContain(shown);
});

it('a pending signature shows how many approvals it needs, and who refused it', () => {
  const waiting = { ...signing('01', 0, 'ready'), waitingFor: [PEER_A, PEER_B], needs: 1 };
  expect(sessionText(context, waiting, called)).toMatch(/^waiting for +attic or shelf$/m);
  const refusals = [{ peerId: PEER_B, rule: 'program', reason: 'not on a Friday' }];
  const denied = sessionText(context, { ...waiting, waitingFor: [PEER_A], refusals }, called);
  expect(denied).toMatch(/^refused +shelf refused: not on a Friday$/m);
  expect(denied).toMatch(/^waiting for +attic$/m);
  expect(sessionText(context, { ...waiting, needs: 0 }, called)).not.toContain('waiting for');
});
