/** Tests `bzzz channel` against the HTTP front end, with the real channels of a single host. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Harness } from '../api/harness.ts';
import { until } from '../support/cluster.ts';
import { inProcess, type Options, start } from './harness.ts';

let h: Harness;
const children: ReturnType<typeof start>[] = [];
beforeEach(async () => {
  h = await Harness.start();
});
afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await h.stop();
});

const channel = (args: readonly string[], options: Partial<Options> = {}) =>
  inProcess(['--socket', h.path, 'channel', ...args], { home: h.dir, ...options });

/** Starts a subscriber, and publishes `ready` until `isReady` sees its effect. */
async function subscriber(args: readonly string[], isReady?: () => boolean) {
  const child = start(['--socket', h.path, 'channel', 'subscribe', 'deploy', ...args], {
    home: h.dir,
  });
  children.push(child);
  const seen = { out: '', err: '' };
  child.stdout?.setEncoding('utf8').on('data', (text) => (seen.out += text));
  child.stderr?.setEncoding('utf8').on('data', (text) => (seen.err += text));
  const probe = async (): Promise<boolean> => {
    await h.call('POST', '/v1/channels/publish', { channel: 'deploy', message: 'ready' });
    return isReady?.() ?? seen.out.includes('ready');
  };
  await until(() => `subscribed: ${seen.err}`, probe, 60_000, 250);
  return seen;
}

describe('channel subscribe', () => {
  it('prints messages from arguments and stdin without control characters', async () => {
    const [text, json] = await Promise.all([subscriber([]), subscriber(['--json'])]);
    const input = 'a\u001b[2J\u009b\u202e\nb\n';
    expect((await channel(['publish', 'deploy'], { input })).code).toBe(0);
    expect(await channel(['publish', 'deploy', '--', '--help'])).toMatchObject({
      stdout: 'Published to deploy on this host and 0 other hosts.\n',
    });
    await until('printed', () => text.out.includes('--help') && json.out.includes('--help'));
    expect(text.out).toContain('Z  ann  a\\u001b[2J\\u009b\\u202e\\nb\n');
    expect(text.out + json.out).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u);
    const last = json.out.trimEnd().split('\n').slice(-2);
    expect(last.map((line) => JSON.parse(line))).toMatchObject([
      { kind: 'message', channel: 'deploy', sender: 'ann', message: input },
      { message: '--help' },
    ]);
    expect(h.auditEvents.at(-1)).toMatchObject({
      action: 'channel.publish',
      details: { channel: 'deploy' },
    });
    expect(JSON.stringify(h.auditEvents)).not.toMatch(/--help|ready/);
  });

  it('runs a program for one message at a time, and continues after a failure', async () => {
    const log = join(h.dir, 'log');
    const script = `m=$(cat); echo "$BZZZ_CHANNEL $BZZZ_SENDER $# $m" >> log; sleep 0.05
      echo "end $m" >> log; [ "$m" != bad ]`;
    const seen = await subscriber(['--exec', 'sh', '--', '-c', script], () => existsSync(log));
    for (const message of ['bad', '$(exit)']) await channel(['publish', 'deploy', message]);
    await until('done', () => readFileSync(log, 'utf8').includes('end $(exit)') && seen.err !== '');
    expect(readFileSync(log, 'utf8')).toContain(
      'deploy ann 0 bad\nend bad\ndeploy ann 0 $(exit)\nend $(exit)\n',
    );
    expect(seen.err).toBe('error: message from ann: sh: exit code 1\n');
  });
});

it.each<[string[], Partial<Options>, RegExp]>([
  [['publish', 'a/b', 'x'], {}, /invalid channel name "a\/b"/],
  [['publish', 'a', 'x'.repeat(8_193)], {}, /larger than 8 KiB/],
  [['publish', 'a'], { input: 'x'.repeat(8_193) }, /larger than 8 KiB/],
  [['publish', 'a', '-'], { input: Uint8Array.of(0xff) }, /not valid UTF-8/],
  [['publish', 'a'], { terminal: true }, /no message specified/],
  [['publish', 'a'], { input: '' }, /no message specified/],
  [['subscribe', ''], {}, /NAME is empty/],
  [['subscribe', 'a', 'b'], {}, /unexpected argument b/],
  [['subscribe', 'a', '--exec', 'echo hi'], {}, /program echo hi not found/],
])('bad input %# is refused with its cause', async (args, options, cause) => {
  const { code, stderr } = await channel(args, options);
  expect(stderr).toMatch(cause);
  expect(code).not.toBe(0);
});
