/** Tests when notifications are due, what their text can contain, and how they are delivered. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { type Warning, warning } from '../../src/base/warning.ts';
import { WARNING_IDS, WARNINGS } from '../../src/base/warning-ids.ts';
import { EVENTS_HELP } from '../../src/cli/commands/texts/notify-help.ts';
import { Refusals } from '../../src/mpc/policy/refusals.ts';
import { memoizedAvailability } from '../../src/node/key-availability.ts';
import { type BodyFormat, encodeBody, formatFor } from '../../src/status/notify/formats.ts';
import {
  approvalNotification,
  inert,
  RISK_EVENTS,
  riskNotification,
  warningNotification,
} from '../../src/status/notify/messages.ts';
import { OutageTracker } from '../../src/status/notify/notifier.ts';
import { RefusalDigest } from '../../src/status/notify/refusal-digest.ts';
import { WarningTracker } from '../../src/status/notify/warning-tracker.ts';
import { post, WEBHOOK_LIMITS, Webhook } from '../../src/status/notify/webhook.ts';
import { auditWarnings } from '../../src/status/storage-warnings.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { until } from '../support/cluster.ts';
import { assessedKey, type Hosts, link, QUIET_FACTS } from '../support/key-facts.ts';
import { startReceiver } from '../support/webhook-receiver.ts';
import { quietLogger } from '../support/world.ts';

describe('refusals', () => {
  const refusal = (rule: unknown) =>
    new BzzzError('REFUSED_BY_POLICY', 'cannot sign SECRET', { details: { rule: rule as string } });
  function watched() {
    const [refusals, digest] = [new Refusals(), new RefusalDigest()];
    refusals.listeners.add((one) => digest.add(one));
    return { refusals, take: (minutes: number) => digest.take(minutes * 60_000, 'attic') };
  }

  it('are sent at once, and a flood of them every ten minutes, without their reasons', () => {
    const { refusals, take } = watched();
    expect(take(0)).toEqual([]);
    refusals.add('pay', 'requester', refusal('total'));
    const [first] = take(1);
    expect(first?.text).toMatch(/^attic reports 1 refused request for key pay \(rule total\)/);
    const flood = Array.from({ length: 10_000 }, (_, i) => {
      refusals.add(`k${i}`, 'holder', refusal('form'));
      return take(1 + i / 1_000);
    });
    expect(flood.flat()).toEqual([]);
    const [second] = take(11);
    expect([second?.count, second?.refusals?.length]).toEqual([10_000, 20]);
    expect(JSON.stringify([first, second])).not.toContain('SECRET');
    expect(take(60)).toEqual([]);
  });

  it('have a bounded number of series, whatever the keys and the rules that holders report', () => {
    const { refusals } = watched();
    for (let i = 0; i < 10_000; i++) refusals.add(`k${i}`, 'requester', refusal(`rule ${i}`));
    refusals.add('k0', 'requester', new BzzzError('BUSY', 'busy'));
    const counts = refusals.counts();
    expect(counts).toHaveLength(201);
    expect(counts[0]).toEqual({ key: 'k0', rule: 'other', role: 'requester', count: 1 });
    expect(counts.at(-1)).toMatchObject({ key: '(other)', count: 9_800 });
  });
});

describe('warnings', () => {
  /** Returns a function that lets seconds pass with these warnings, and returns what is sent. */
  function observer(isSender: boolean | (() => boolean)) {
    const tracker = new WarningTracker();
    let nowMs = 0;
    return (seconds: number, ...warnings: readonly Warning[]) =>
      Array.from({ length: seconds / 15 }).flatMap(() => {
        nowMs += 15_000;
        const sends = typeof isSender === 'boolean' ? isSender : isSender();
        return tracker.observe(warnings, nowMs, 30_000, { name: 'shed', isSender: sends });
      });
  }
  const broken = warning('policy-program', 'program <!channel> is empty', 'restore it');

  it("any host reports its own lasting error once, and then the error's end", () => {
    const pass = observer(false);
    expect([...pass(30, broken), ...pass(60)]).toEqual([]);
    const text = 'shed reports: program &lt;!channel&gt; is empty; restore it';
    expect(pass(45, broken)).toEqual([
      { event: 'warning.raised', text, count: 1, warnings: [broken] },
    ]);
    expect([...pass(15), ...pass(3_600, broken)]).toEqual([]);
    expect(pass(3_600)).toMatchObject([{ event: 'warning.cleared', warnings: [broken] }]);
  });

  it('a growing number is one condition', () => {
    const pass = observer(false);
    const sent = [1, 2, 3].flatMap((lost) =>
      pass(60, ...auditWarnings({ used: 0, waiting: 0, dropped: 0, lost })),
    );
    expect(sent).toMatchObject([{ warnings: [{ id: 'audit-lost' }] }]);
  });

  it.each([true, false])('a cluster-wide warning waits 10 minutes (sender: %s)', (isSender) => {
    const pass = observer(isSender);
    const drift = warning('settings-differ', 'a setting differs', 'compare it');
    expect(pass(600, drift)).toEqual([]);
    expect([...pass(15, drift), ...pass(615)]).toHaveLength(isSender ? 2 : 0);
  });

  it('a new sender reports what it has withheld, because the last one may have been silent', () => {
    let isSender = false;
    const pass = observer(() => isSender);
    const drift = warning('settings-differ', 'a setting differs', 'compare it');
    expect(pass(1_800, drift)).toEqual([]);
    isSender = true;
    expect(pass(1_800, drift)).toMatchObject([{ event: 'warning.raised' }]);
  });

  it('a sole endorser cannot suppress the warning about itself by being the sender', () => {
    expect(observer(false)(900, warning('sole-endorser', 'text', 'remedy'))).toHaveLength(1);
  });

  it('a standing warning about one key does not hide the next key', () => {
    const pass = observer(false);
    const overdue = (key: string) => warning('key-overdue', `${key} is overdue`, 'refresh it');
    const sent = (...keys: string[]) =>
      pass(600, ...keys.map((key) => ({ ...overdue(key), keyIds: [key] }))).map(
        ({ event, warnings }) => [event, warnings],
      );
    expect(sent('test')).toEqual([['warning.raised', [overdue('test')]]]);
    expect(sent('test', 'prod')).toEqual([['warning.raised', [overdue('prod')]]]);
    expect(sent('prod')).toEqual([]);
    expect(sent()).toEqual([['warning.cleared', [overdue('prod')]]]);
  });

  it('a failed delivery is not sent, nor a warning that has an event of its own', () => {
    const ids = [
      'notify-failing',
      'member-away',
      'member-change',
      ...Object.values(RISK_EVENTS),
    ] as const;
    expect(observer(true)(3_600, ...ids.map((id) => warning(id, 'text', 'remedy')))).toEqual([]);
  });

  it.each([
    ['each affected host', 'each'],
    ['one host', 'one'],
  ])('the help lists what is sent by: %s', (who, notify) => {
    const sections = EVENTS_HELP.split('\nSent by ').filter((text) => text.startsWith(who));
    const listed = sections.flatMap((text) => text.split(':')[1]?.match(/[a-z-]+/g) ?? []);
    const sent = WARNING_IDS.filter((id) => WARNINGS[id].notify === notify);
    expect(listed.sort()).toEqual(sent.sort());
  });
});

describe('outages', () => {
  const NAMES = ['attic', 'cellar', 'shed'];

  /**
   * Returns a function that lets seconds pass on one host while the named hosts are down, and
   * returns what the host sends. The order of `NAMES` is the order of precedence.
   */
  function observer(self: string, keyCount = 0, holders: Hosts = {}) {
    const tracker = new OutageTracker();
    const availability = memoizedAvailability();
    const keys = Array.from({ length: keyCount }, (_, i) => assessedKey(`k${i}`, holders));
    let nowMs = 0;
    return (seconds: number, ...down: readonly string[]) => {
      const up = NAMES.filter((name) => !down.includes(name));
      const facts = {
        hosts: NAMES.map((name) => ({
          ...{ peerId: name, name, isSelf: name === self, isDown: down.includes(name) },
          isTooOld: false,
          ...{ isVoter: true, restored: undefined, hasOlderDisk: false },
        })),
        keys: availability(keys, self, new Map(up.map((name) => [name, 'signs']))).keys,
        ...QUIET_FACTS,
      };
      return Array.from({ length: seconds / 2 }).flatMap(() => {
        nowMs += 2_000;
        return tracker.observe(facts, nowMs, 30_000, (out) => up.find((p) => !out(p)) === self);
      });
    };
  }
  const events = (all: readonly { readonly event: string }[]) => all.map(({ event }) => event);

  it('a restart is not reported, and an outage is reported once', () => {
    const pass = observer('attic');
    expect([...pass(20, 'shed'), ...pass(60)]).toEqual([]);
    expect(pass(600, 'shed')).toMatchObject([{ text: 'shed is down or unreachable from attic' }]);
    expect(pass(600)).toMatchObject([{ event: 'host.back', hosts: [{ name: 'shed' }] }]);
  });

  it('a host that fails every two minutes is reported only until the delay has grown', () => {
    const pass = observer('attic');
    const sent = Array.from({ length: 30 }).flatMap(() => [...pass(40, 'shed'), ...pass(80)]);
    expect(events(sent)).toEqual(['host.down', 'host.back', 'host.down', 'host.back', 'host.down']);
    expect(events(pass(600))).toEqual(['host.back']);
  });

  it('only the next host reports the outage of the sender, and also its return', () => {
    const [cellar, shed] = [observer('cellar'), observer('shed')];
    expect(events([...cellar(60, 'attic'), ...cellar(60)])).toEqual(['host.down', 'host.back']);
    expect([...shed(60, 'attic'), ...shed(60)]).toEqual([]);
  });

  it('a damaged share is reported with its remedy, and old shares after an hour', () => {
    const pass = observer('attic', 1, {
      attic: { retained: [link(1)] },
      shed: { share: 'damaged' },
    });
    expect(pass(3_000)).toMatchObject([
      {
        event: 'key.bad-share',
        keys: [{ verified: 2, remedy: 'run `bzzz key repair k0 shed` on attic' }],
      },
      { event: 'key.no-spare' },
    ]);
    expect(events(pass(6_000))).toEqual(['key.old-shares']);
  });

  it('4,000 keys that lose a holder make one small notification', () => {
    const pass = observer('attic', 4_000);
    const [, keys, ...more] = pass(60, 'shed');
    expect([keys?.event, keys?.count, more]).toEqual(['key.no-spare', 4_000, []]);
    expect(JSON.stringify(keys).length).toBeLessThan(4_096);
    expect(events(pass(60, 'shed', 'cellar'))).toEqual(['host.down', 'key.cannot-sign']);
    expect(events(pass(60, 'shed'))).toEqual(['host.back']);
  });
});

describe('text', () => {
  it.each([
    '<!channel>',
    '<https://evil.example|release notes>',
    '@here',
    'https://evil.example',
    'evil.example',
    '[notes](evil)',
    '` *approved* `',
    'a\nb',
  ])('%j is inert', (text) => {
    expect(inert(text)).not.toMatch(/[<>`\n]|@\w|:\/|\.\w|\]\(/);
  });

  it('a note is escaped in the text, exact in the details, and never shows a token', () => {
    const meta = `<!channel> ${'a'.repeat(16)}.${'b'.repeat(43)}`;
    const request = {
      ...{ sessionId: 'ab'.repeat(32), kind: 'sign', key: 'release', requester: 'attic' },
      ...{ approvers: ['shed'], needs: 1, deadline: '2026-01-01T00:00:00.000Z', meta },
    };
    const { text, requests } = approvalNotification([request], 1, String);
    expect(text).toContain('`&lt;!channel&gt; [token]`');
    expect(requests).toMatchObject([{ meta: '<!channel> [token]' }]);
  });
});

describe('formats', () => {
  const fields = { event: 'test', text: `${inert('<@1> @everyone a&b [x](y)')}\nsecond line` };
  const PLAIN = '<@\u200b1> @\u200beveryone a&b [x]\u200b(y)';
  const parsed = (format: BodyFormat) => JSON.parse(encodeBody(format, fields).content);

  it.each([
    ['https://hooks.slack.com/services/A/B', 'json'],
    ['https://discord.com/api/webhooks/1/A', 'discord'],
    ['https://discord.com/api/webhooks/1/A/slack?wait=true', 'json'],
    ['https://notdiscord.com/api/webhooks/1/A', 'json'],
    ['https://prod-1.westus.logic.azure.com:443/workflows/1', 'teams'],
    ['https://a.b.environment.api.powerplatform.com/powerautomate/1', 'teams'],
    ['https://chat.googleapis.com/v1/spaces/A/messages?key=B', 'google-chat'],
  ])('auto chooses for %s the format %s, unless one is set', (url, format) => {
    expect(formatFor(url, 'auto')).toBe(format);
    expect(formatFor(url, 'text')).toBe('text');
  });

  it('each service gets the body that it displays, without live mentions or links', () => {
    expect(parsed('json')).toEqual(fields);
    expect(parsed('google-chat')).toEqual({ text: fields.text });
    const content = `${PLAIN}\nsecond line`;
    expect(parsed('discord')).toEqual({ content, allowed_mentions: { parse: [] } });
    expect(encodeBody('text', fields)).toEqual({
      contentType: 'text/plain; charset=utf-8',
      content,
    });
    const body = [PLAIN, 'second line'].map((text) => ({ inlines: [{ type: 'TextRun', text }] }));
    expect(parsed('teams')).toMatchObject({
      ...fields,
      type: 'message',
      attachments: [{ content: { type: 'AdaptiveCard', body } }],
    });
  });

  it('truncates a text that the service would reject or turn into a file', () => {
    const long = { text: '語'.repeat(5_000) };
    expect(JSON.parse(encodeBody('discord', long).content).content).toHaveLength(2_000);
    expect(Buffer.byteLength(encodeBody('text', long).content)).toBeLessThan(4_096);
  });
});

describe('delivery', () => {
  const jsonBody = (fields: object) => encodeBody('json', { text: '', ...fields });
  const cleanups: (() => unknown)[] = [];
  afterEach(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));

  async function start(respond: Parameters<typeof startReceiver>[0], limits = {}) {
    const receiver = await startReceiver(respond);
    const stats: ConstructorParameters<typeof Webhook>[1] = { delivered: 0, failed: 0, dropped: 0 };
    const logged: unknown[] = [];
    const log = { ...quietLogger, warn: (...line: unknown[]) => void logged.push(line) };
    const env = { clock: systemClock, random: systemRandom, log };
    const fast = { ...WEBHOOK_LIMITS, firstRetryMs: 5, maxRetryMs: 20, ...limits };
    const webhook = new Webhook(() => receiver, stats, env, fast);
    cleanups.push(() => webhook.stop(), receiver.close);
    const ids = () => receiver.bodies.map(({ id }) => id);
    return { receiver, webhook, stats, logged, ids };
  }

  it('asks the proxy for a tunnel to an https URL, and fails if it refuses', async () => {
    const targets: unknown[] = [];
    const server = createServer().on('connect', (request, socket) => {
      targets.push(request.url);
      socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    cleanups.push(() => server.close());
    const proxy = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const options = { clock: systemClock, signal: new AbortController().signal, timeoutMs: 20_000 };
    const response = await post({ url: 'https://chat.invalid/A', proxy }, jsonBody({}), options);
    expect(response).toEqual({ code: 'ERR_PROXY_TUNNEL' });
    expect(targets).toEqual(['chat.invalid:443']);
  });

  it('retries errors and lost connections in order, and logs one line without the URL', async () => {
    const { webhook, stats, logged, ids } = await start((response, attempt) => {
      if (attempt === 0) response.destroy();
      else response.writeHead([0, 500, 429][attempt] ?? 204).end();
    });
    for (const id of ['a', 'b']) webhook.send(jsonBody({ id }));
    await until('delivery', () => stats.delivered === 2);
    expect(ids()).toEqual(['a', 'a', 'a', 'a', 'b']);
    expect(stats).toEqual({ delivered: 2, failed: 3, dropped: 0 });
    expect(logged).toHaveLength(1);
    expect(JSON.stringify(logged)).not.toMatch(/T0PSECRET|127\.0\.0\.1/);
  });

  it.each([
    ['7', 7_000],
    ['Thu, 01 Jan 2026 00:00:30 GMT', 30_000],
    ['Wed, 31 Dec 2025 00:00:00 GMT', 0],
    ['-5', 0],
    ['soon GMT', 0],
  ])('reads Retry-After: %s', async (header, retryAfterMs) => {
    const { receiver } = await start((response) =>
      response.writeHead(429, { 'retry-after': header }).end(),
    );
    const clock = { ...systemClock, wallMs: () => Date.UTC(2026, 0, 1) };
    const options = { clock, signal: new AbortController().signal, timeoutMs: 20_000 };
    expect(await post(receiver, jsonBody({}), options)).toEqual({ status: 429, retryAfterMs });
  });

  it('neither follows nor retries a redirect', async () => {
    const { webhook, stats, ids } = await start((response, attempt) =>
      response.writeHead(attempt === 0 ? 307 : 200, { location: '/other' }).end(),
    );
    for (const id of ['a', 'b']) webhook.send(jsonBody({ id }));
    await until('delivery', () => stats.delivered === 1);
    expect([ids(), stats.dropped]).toEqual([['a', 'b'], 1]);
  });

  it('times out on a silent receiver, and gives up on an old notification', async () => {
    const { webhook, stats, logged } = await start(() => {}, { timeoutMs: 20, maxAgeMs: 100 });
    webhook.send(jsonBody({ id: 'a' }));
    await until('the drop', () => stats.dropped === 1);
    expect(JSON.stringify(logged)).toContain('ETIMEDOUT');
  });

  it('reports a lasting failure until the next delivery', async () => {
    let status = 503;
    const { webhook, stats } = await start((response) => response.writeHead(status).end(), {
      failingMs: 30,
    });
    webhook.send(jsonBody({ id: 'a' }));
    await until('the failure', () => stats.failure === 'HTTP status 503');
    status = 204;
    await until('delivery', () => stats.delivered === 1);
    expect(stats.failure).toBeUndefined();
  });

  it('keeps only the newest notifications when the queue is full', async () => {
    const { webhook, stats, ids } = await start(undefined, { queued: 3 });
    for (let id = 0; id < 1_000; id++) webhook.send(jsonBody({ id }));
    await until('delivery', () => stats.delivered === 3);
    expect([ids(), stats.dropped]).toEqual([[997, 998, 999], 997]);
  });
});

it('keeps the errors of a long notification, and counts the rest', () => {
  const minor = Array<Warning>(25).fill(warning('detour', 'relayed', 'open the port'));
  const all = [...minor, warning('not-admitted', 'not joined', 'wait')];
  expect(warningNotification('raised', all, 'attic').text).toMatch(/^attic reports: not joined/);
  expect(riskNotification('ca.list', all, 'attic').text).toContain('and 6 more');
});
