/** Tests the consequences of sending invalid messages, and that the log stays small meanwhile. */

import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { ProtocolViolations } from '../../src/net/members/violations.ts';
import { networkWarnings } from '../../src/net/warnings.ts';
import { rateLimitedLog } from '../../src/system/log/rate-limited-log.ts';
import { testSettings } from '../support/settings.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger, testClock } from '../support/world.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  recordingLog,
  TestNetwork,
  until,
} from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd']);
const text = (s: string): Uint8Array => new TextEncoder().encode(s);
const forged = encode([{ age: 0, sealed: text('made up') }]);

afterEach(() => lab.close());

type Line = { level: string; message: string; fields: object };

describe('a flooding member', () => {
  const floods: readonly [string, (from: Node, to: PeerId) => Promise<void>][] = [
    ['forged announcements', (from, to) => from.network.direct.send(to, 'announce/sync', forged)],
    [
      'messages on an unknown topic',
      (from, to) => from.network.direct.send(to, 'nonsense', text('x')),
    ],
    [
      'malformed requests',
      async (from, to) =>
        void (await from.network.direct.request(to, 'roster/invitation', text('x'))),
    ],
    [
      'notes on an unknown topic',
      async (from, to) => void from.network.direct.note(to, 'beat', text('x')),
    ],
    [
      'malformed gossip',
      (from) => from.network.gossip.publish('announce', text(Math.random().toString())),
    ],
  ];

  it.each(floods)(
    'is disconnected and reported for %s, and the log stays short',
    async (_what, send) => {
      const lines: Line[] = [];
      const ada = await lab.start('ada', chain, {
        log: rateLimitedLog(recordingLog(lines), steadyClock).log,
      });
      const bootstrapPeers = [bootstrapPeerOf(ada)];
      const ben = await lab.start('ben', chain, { bootstrapPeers });
      const cyd = await lab.start('cyd', chain, { bootstrapPeers });
      await until('all are connected', () => meshed([ada, ben, cyd]));
      let cydLost = 0;
      ada.network.direct.onPeer((peer, live) => {
        if (peer === cyd.peerId && !live) cydLost++;
      });
      let sent = 0;
      await until(
        'it is cut off',
        () => {
          // Sending fails once the peer is disconnected.
          for (let i = 0; i < 50; i++) send(ben, ada.peerId).catch(() => undefined);
          sent += 50;
          return ada.network.violations.list().length > 0;
        },
        30_000,
      );
      const [warning] = networkWarnings(ada.network).map(sentenceOf);
      expect(warning).toContain('ben was disconnected');
      expect(warning).toContain(`bzzz roster remove ${ben.peerId}`);
      expect(cydLost).toBe(0);
      const warnings = lines.filter(({ level }) => level === 'warn');
      expect(warnings.length, `${sent} were sent`).toBeLessThan(10);
    },
  );
});

it('a host with elections disabled does not count election and job messages as violations', async () => {
  const ada = await lab.start('ada', chain);
  const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
  await until('they are connected', () => meshed([ada, ben]));
  let lost = 0;
  ada.network.direct.onPeer((_peer, live) => {
    if (!live) lost++;
  });
  for (const topic of ['election', 'jobs/assign', 'records/repair'] as const) {
    const ask = () => ben.network.direct.request(ada.peerId, topic, text('x'));
    const responses = await Promise.allSettled(Array.from({ length: 10 }, ask));
    const refused = { status: 'rejected', reason: { code: 'NOT_SUPPORTED' } };
    expect(responses, topic).toMatchObject(responses.map(() => refused));
    expect(lost, topic).toBe(0);
  }
});

describe('ProtocolViolations', () => {
  const peer = 'p' as PeerId;
  const wrong = new BzzzError('BAD_MESSAGE', 'wrong');
  function setup() {
    const clock = testClock();
    const done: string[] = [];
    const violations = new ProtocolViolations({
      log: quietLogger,
      settings: testSettings(),
      clock,
      reset: () => void done.push('reset'),
      disconnect: () => void done.push('cut'),
    });
    return { clock, done, violations };
  }

  it('reports every violation to its listener, for the audit log', () => {
    const { violations } = setup();
    const reported: string[] = [];
    violations.watch((by, what, reason) => reported.push(`${by} ${what} ${reason}`));
    violations.recordInvalid(peer, wrong);
    violations.recordFault(peer, wrong);
    expect(reported).toEqual(['p messages wrong', 'p streams wrong']);
  });

  it('tolerates occasional invalid messages indefinitely', () => {
    const { clock, done, violations } = setup();
    for (let i = 0; i < 1_000; i++) {
      violations.recordInvalid(peer, wrong);
      clock.advance(10_000);
    }
    expect(done).toEqual([]);
    expect(violations.list()).toEqual([]);
  });

  it('resets the streams on every eighth invalid message in a minute, and disconnects on the fifth reset', () => {
    const { clock, done, violations } = setup();
    for (let i = 0; i < 40; i++) violations.recordInvalid(peer, wrong);
    expect(done).toEqual(['reset', 'reset', 'reset', 'reset', 'reset', 'cut']);
    expect(violations.list()).toEqual([{ peer, times: 1, reason: 'wrong' }]);
    clock.advance(3_600_000);
    expect(violations.list()).toEqual([]);
  });
});
