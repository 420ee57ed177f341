/** `discover` and `watch`, against a control server. */
import { chmod, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Context } from '../../src/cli/terminal/context.ts';
import { withPlainPaths } from '../../src/cli/terminal/file-arguments.ts';
import { addressOfPath } from '../../src/ucxl/file-paths.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import { notFound } from '../../src/ucxl/select.ts';
import type { WatchedVersion } from '../../src/ucxl/versions/queries/watch.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Ran, start } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

const run = (...args: string[]): Promise<Ran> =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

const PATTERN = 'ucxl://any:notes@lab:any/**';

it('discover prints every page, and warns if results may be incomplete', async () => {
  const time = '2026-01-01T00:00:00.000Z';
  const requests: unknown[] = [];
  const original = h.node.discover;
  h.node.set('discover', async (pattern, page) => {
    requests.push([pattern, page]);
    const isFirst = page.after === undefined;
    const address = isFirst ? 'ucxl://a:notes@lab:t/1' : 'ucxl://a:notes@lab:t/2\u001b[2J';
    const found = { address, version: 3, pin: isFirst ? 'bafkreia' : null, time, writer: PEER_A };
    const next = isFirst ? address : null;
    return { found: [found], partial: !isFirst, unasked: isFirst ? [] : [PEER_B], next };
  });
  const ran = await run('discover', PATTERN, '--removed');
  expect(ran.code).toBe(0);
  expect(ran.stdout.split('\n')).toEqual([
    'TIME                      VERSION  AUTHOR            ADDRESS',
    `${time}  3        12D3KooW..nQ7vQb  ucxl://a:notes@lab:t/1`,
    `${time}  3        12D3KooW..nQ7vQb  ucxl://a:notes@lab:t/2\\u001b[2J  removed`,
    '',
  ]);
  expect(ran.stderr).toMatch(/^warning: the results may be incomplete/);
  expect(requests).toEqual([
    [PATTERN, { removed: true, values: false, withUsers: false }],
    [PATTERN, { removed: true, values: false, withUsers: false, after: 'ucxl://a:notes@lab:t/1' }],
  ]);
  const { stdout, stderr } = await run('discover', PATTERN, '--json');
  const pages = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(pages.map(({ partial, unasked }) => [partial, unasked])).toEqual([
    [false, []],
    [true, [PEER_B]],
  ]);
  expect(stderr).toBe('');
  h.node.set('discover', original);
  expect((await run('discover', PATTERN, '--quiet')).stdout).toBe('ucxl://a:b@c:d/x\n');
});

it('ls reports a missing directory even without a terminal, unless it is quiet', async () => {
  const original = h.node.discover;
  h.node.set('discover', async () => ({ found: [], partial: false, unasked: [], next: null }));
  const stderr = 'no files found in handbok\n';
  expect(await run('ls', 'handbok')).toMatchObject({ code: 0, stdout: '', stderr });
  expect(await run('ls', 'handbok', '--quiet')).toMatchObject({ stdout: '', stderr: '' });
  h.node.set('discover', original);
});

it('the error for a path that names no file suggests ls', () => {
  const error = notFound(parseConcrete(addressOfPath('handbook')));
  expect(withPlainPaths({} as Context, error)).toMatchObject({
    message: 'no record found at handbook',
    hint: expect.stringContaining('`bzzz ls`'),
  });
});

const ADDRESS = 'ucxl://shared:config@lab:web/site.conf';

/** The versions of {@link ADDRESS} in the fake daemon, numbered from 0. */
class Site {
  contents: (string | null)[] = [];
  followers = 0;
  #wake: () => void = () => {};

  constructor() {
    const { node } = h;
    const newest = (): number => this.contents.length - 1;
    node.set('discover', async () => {
      const version = newest();
      const pin = this.contents[version] === null ? null : `bafkrei${version}`;
      const found = { address: ADDRESS, version, pin, time: '', writer: PEER_A };
      return { found: [found], partial: false, unasked: [], next: null };
    });
    node.set('read', async (pin) => {
      const text = this.contents[Number(/bafkrei(\d+)/.exec(pin)?.[1])] ?? '';
      return (async function* () {
        yield Buffer.from(text);
      })();
    });
    node.set('watch', (_pattern, signal, { from = `ab.${this.contents.length}` } = {}) => {
      this.followers++;
      const life = this;
      let n = from.startsWith('ab.') ? Number(from.slice(3)) : 0;
      signal.addEventListener('abort', () => life.#wake());
      return {
        get cursor() {
          return `ab.${n}`;
        },
        async *[Symbol.asyncIterator](): AsyncGenerator<WatchedVersion> {
          while (!signal.aborted) {
            for (; n <= newest(); n++) {
              const pin = life.contents[n] === null ? null : `bafkrei${n}`;
              const kind = pin === null ? 'rm' : 'put';
              yield { address: ADDRESS, version: n, pin, kind, cursor: `ab.${n + 1}` };
            }
            await new Promise<void>((done) => {
              life.#wake = done;
            });
          }
        },
      };
    });
  }

  put(content: string | null): void {
    this.contents.push(content);
    this.#wake();
  }
}

describe('watch', () => {
  const follow = (...args: string[]) => {
    const env = { BZZZ_CONTROL_SOCKET: h.path };
    const child = start(['watch', ADDRESS, ...args], { home: h.dir, env });
    const output = { stdout: '', stderr: '' };
    child.stdout?.on('data', (chunk) => (output.stdout += chunk));
    child.stderr?.on('data', (chunk) => (output.stderr += chunk));
    const end = async (signal: NodeJS.Signals = 'SIGINT'): Promise<unknown> => {
      const ended = new Promise((done) => child.once('exit', done));
      child.kill(signal);
      return ended;
    };
    return { said: output, end };
  };
  const program = async (name: string, lines: string): Promise<string> => {
    const path = join(h.dir, name);
    await writeFile(path, `#!/bin/sh\n${lines}\n`);
    await chmod(path, 0o700);
    return path;
  };
  const read = (name: string): Promise<string> =>
    readFile(join(h.dir, name), 'utf8').catch(() => '');
  const wait = { timeout: 20_000 };

  it('prints a line for each version, and resumes after a daemon restart', async () => {
    const site = new Site();
    site.put('one');
    const { said: output, end } = follow('--json', '--from', 'ab.0');
    await expect.poll(() => output.stdout, wait).toContain('ab.1');
    await h.server.stop();
    site.put(null);
    h.server = h.make();
    await h.server.start();
    await expect.poll(() => output.stdout, wait).toContain('ab.2');
    expect(await end()).toBe(130);
    const lines = output.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines).toEqual([
      { address: ADDRESS, version: 0, pin: 'bafkrei0', kind: 'put', cursor: 'ab.1' },
      { address: ADDRESS, version: 1, pin: null, kind: 'rm', cursor: 'ab.2' },
    ]);
    expect(output.stderr).toBe('');
  });

  it('resumes if the daemon restarts before the first version', async () => {
    const site = new Site();
    site.put('old');
    const { said: output, end } = follow('--quiet');
    await expect.poll(() => site.followers, wait).toBe(1);
    await h.server.stop();
    site.put('new');
    h.server = h.make();
    await h.server.start();
    await expect.poll(() => output.stdout, wait).toBe(`${ADDRESS}\n`);
    await end();
  });

  it('runs a program with the latest content, one run at a time', async () => {
    const site = new Site();
    site.put('overtaken before');
    site.put('one');
    const slow = await program(
      'slow',
      `echo "$1 $BZZZ_ADDRESS $BZZZ_VERSION $BZZZ_PIN $BZZZ_KIND $(cat)" >> took
      while [ ! -e go ]; do sleep 0.05; done`,
    );
    const { end } = follow('--exec', slow, 'word');
    await expect.poll(() => read('took'), wait).toContain('one');
    for (const text of ['overtaken', 'overtaken too', '$(touch harm); "\n']) site.put(text);
    await new Promise((done) => setTimeout(done, 300));
    await writeFile(join(h.dir, 'go'), '');
    await expect.poll(() => read('took'), wait).toContain('harm');
    // Notified of both versions, the program runs once, with the second.
    site.contents.push('overtaken');
    site.put(null);
    await expect.poll(() => read('took'), wait).toContain(' rm ');
    await new Promise((done) => setTimeout(done, 500));
    await end();
    expect((await read('took')).split('\n')).toEqual([
      `word ${ADDRESS} 1 bafkrei1 put one`,
      `word ${ADDRESS} 4 bafkrei4 put $(touch harm); "`,
      `word ${ADDRESS} 6  rm `,
      '',
    ]);
  });

  it('gives the program /dev/stdin, and terminates it on exit', async () => {
    new Site().put('content');
    const script = 'cat /dev/stdin > copy; echo $$ > pid; exec sleep 60';
    const { end } = follow('--exec', 'sh', '--', '-c', script);
    await expect.poll(() => read('pid'), wait).toMatch(/\n/);
    expect(await read('copy')).toBe('content');
    await end('SIGTERM');
    const stat = `/proc/${Number(await read('pid'))}/stat`;
    await expect.poll(() => readFile(stat, 'utf8').catch(() => ') Z'), wait).toContain(') Z');
  });

  it('leaves a service running that a finished run has started', async () => {
    const site = new Site();
    site.put('start');
    const script = `if [ "$(cat)" = start ]; then sleep 60 >/dev/null 2>&1 & echo $! > service
      else echo $$ > second; exec sleep 60; fi`;
    const { end } = follow('--exec', 'sh', '--', '-c', script);
    await expect.poll(() => read('service'), wait).toMatch(/\n/);
    site.put('stay');
    await expect.poll(() => read('second'), wait).toMatch(/\n/);
    const stateOf = async (name: string) =>
      readFile(`/proc/${Number(await read(name))}/stat`, 'utf8').catch(() => ') Z');
    await end('SIGTERM');
    await expect.poll(() => stateOf('second'), wait).toContain(') Z');
    expect(await stateOf('service')).not.toContain(') Z');
    process.kill(Number(await read('service')));
  });

  it('reports a failed program and runs it again', async () => {
    const site = new Site();
    site.put('zero');
    const failing = await program(
      'failing',
      'echo "$BZZZ_VERSION" >> tries; [ -e well ] || exit 3',
    );
    const { said: output, end } = follow('--retry', '200ms', '--exec', failing);
    await expect.poll(() => read('tries'), wait).toMatch(/^0\n0\n/);
    await writeFile(join(h.dir, 'well'), '');
    const tries = async (): Promise<number> => (await read('tries')).length;
    await new Promise((done) => setTimeout(done, 500));
    const before = await tries();
    await new Promise((done) => setTimeout(done, 500));
    expect(await tries()).toBe(before);
    await end();
    expect(output.stderr).toContain(`error: ${ADDRESS}: ${failing}: exit code 3\n`);
  });

  it.each([
    [['--exec', 'no-such-program'], /program no-such-program not found/],
    [['--exec', 'true false'], /program true false not found/],
    [['word'], /word requires --exec/],
    [['--retry', '5s'], /--retry requires --exec/],
  ])('%j is refused', async (args, message) => {
    const ran = await run('watch', ADDRESS, ...args);
    expect([ran.code, ran.stdout]).toEqual([2, '']);
    expect(ran.stderr).toMatch(message);
  });
});
