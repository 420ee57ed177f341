/**
 * CLI conventions: confirmation of destructive commands, completion, and quiet output for scripts.
 */
import { spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyView, SessionResponse } from '../../src/mpc/api/responses.ts';
import { JOB, KEY, PEER_A, PEER_B, SESSION, signed } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Options, type Ran } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
});

const run = (args: readonly string[], options: Partial<Options> = {}): Promise<Ran> =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path }, ...options });

it('does not claim that a host which is no longer a holder has no shares', async () => {
  const parties = KEY.parties.filter(({ peerId }) => peerId !== PEER_B);
  const { keys } = h.node;
  onTestFinished(() => h.node.set('keys', keys));
  h.node.set('keys', () => [{ ...KEY, parties }]);
  const { stderr } = await run(['roster', 'remove', 'shelf']);
  expect(stderr).toMatch(/not a current holder.*before a restore.*its disk still has/s);
});

describe('a command that cannot be undone', () => {
  const LOSSES: readonly (readonly [string, readonly string[], RegExp])[] = [
    ['release', ['key', 'retire', 'release'], /its name cannot be reused/],
    ['release', ['key', 'retire', 'release', '--wipe'], /host's share will be deleted immediately/],
    [
      'lab',
      ['leave'],
      /will leave cluster lab[\s\S]*release will no longer be able to sign without this host/,
    ],
    [
      'shelf',
      ['roster', 'remove', 'shelf'],
      /release will no longer be able to sign without shelf/,
    ],
    [
      'release',
      ['key', 'reshare', 'release', '--threshold', '2', '--participants', PEER_A],
      /lose their shares: shelf/,
    ],
  ];

  it.each(LOSSES)('asks a terminal user to type %s: %j', async (name, args, loss) => {
    const no = await run(args, { terminal: true, input: 'no\n' });
    expect(no).toMatchObject({ code: 2, stdout: '' });
    expect(no.stderr).toMatch(loss);
    expect(no.stderr).toContain('nothing was changed');
    expect(h.node.calls).toEqual([]);
    expect((await run(args, { terminal: true, input: `${name}\n` })).code).toBe(0);
    expect(h.node.calls).toHaveLength(1);
  });

  it.each(LOSSES)('accepts --yes %s and no other name: %j', async (name, args) => {
    expect((await run([...args, '--yes', 'other'])).code).toBe(2);
    expect(h.node.calls).toEqual([]);
    const ran = await run([...args, '--yes', name], { terminal: true });
    expect([ran.code, ran.stderr]).toEqual([0, expect.not.stringContaining('Type the name')]);
  });

  it.each(LOSSES)(
    'does not ask a script for %s, because its arguments name the loss: %j',
    async (_name, args) => {
      expect((await run(args)).code).toBe(0);
      expect((await run([...args, '--json'], { terminal: true })).code).toBe(0);
      expect(h.node.calls).toHaveLength(2);
    },
  );

  const USAGE =
    /What depends on key release:\n[\s\S]*token ci\): 3 signatures[\s\S]*API tokens +ci/;

  it.each(LOSSES.slice(0, 4))(
    'shows everyone what depends on the key: %s %j',
    async (name, args) => {
      expect((await run(args, { terminal: true, input: 'no\n' })).stderr).toMatch(USAGE);
      for (const more of [[], ['--yes', name]]) {
        const { code, stderr } = await run([...args, ...more]);
        expect([code, stderr.slice(0, 9)]).toEqual([0, 'warning: ']);
        expect(stderr).toMatch(USAGE);
      }
    },
  );

  it('key retire --dry-run changes nothing, and --json has the report', async () => {
    const retire = ['key', 'retire', 'release', '--wipe'];
    const { stdout } = await run([...retire, '--dry-run'], { terminal: true });
    expect(stdout).toMatch(USAGE);
    expect(stdout).toContain('lost even if the others do not approve');
    const usage = JSON.parse((await run([...retire, '--dry-run', '--json'])).stdout);
    expect([usage.requesters, h.node.calls]).toMatchObject([[{ count: 3 }], []]);
    expect(JSON.parse((await run([...retire, '--json'])).stdout).usage).toMatchObject({
      requesters: usage.requesters,
    });
  });

  const serveKey = (view: KeyView): void => {
    const { key } = h.node;
    h.node.set('key', () => view);
    onTestFinished(() => h.node.set('key', key));
  };

  it('key retire --wipe says if the other holders are too few at present', async () => {
    const redundancy = { state: 'degraded', verified: 1, spare: 0, holders: [] };
    serveKey({ ...KEY, threshold: 1, redundancy } as unknown as KeyView);
    const { stdout } = await run(['key', 'retire', 'release', '--wipe', '--dry-run']);
    expect(stdout).toContain('no spare holder at present');
  });

  it('key forget asks only if it would erase a retained share', async () => {
    const forget = () => run(['key', 'forget', 'release'], { terminal: true, input: 'no\n' });
    expect((await forget()).code).toBe(0);
    const counts = { state: 'healthy', verified: 1, spare: 0, holders: [] } as const;
    serveKey({ ...KEY, status: 'public', redundancy: { ...counts, retainedFor: [PEER_B] } });
    const { code, stderr } = await forget();
    expect([code, h.node.calls.length]).toEqual([2, 1]);
    expect(stderr).toMatch(/erase its old share[\s\S]*not confirmed by shelf/);
    const script = await run(['key', 'forget', 'release', '--json']);
    expect([script.code, h.node.calls.length]).toEqual([2, 1]);
    expect(script.stdout).toContain('--yes release');
    expect((await run(['key', 'forget', 'release', '--yes', 'release'])).code).toBe(0);
  });

  it('key resolve and key trust show what depends on a key that they would retire', async () => {
    const [configHash, { threshold, parties, requesters, policy }] = ['ab'.repeat(32), KEY];
    const localTerms = { threshold, parties, requesters, policy };
    serveKey({ ...KEY, conflicts: [{ peerId: PEER_B, configHash, terms: null, localTerms }] });
    for (const args of [
      ['resolve', 'release', '--with', 'shelf'],
      ['trust', 'release', configHash],
    ]) {
      expect((await run(['key', ...args], { terminal: true, input: 'no\n' })).stderr).toMatch(
        USAGE,
      );
      expect([(await run(['key', ...args])).code, h.node.calls]).toEqual([2, []]);
    }
  });

  it('key retire goes on if the report fails, and says so', async () => {
    const { sessions } = h.node;
    const list = (): never => {
      throw new BzzzError('BUSY', 'too busy');
    };
    h.node.set('sessions', { ...sessions, list });
    onTestFinished(() => h.node.set('sessions', sessions));
    const { code, stderr } = await run(['key', 'retire', 'release']);
    expect([code, stderr]).toEqual([0, expect.stringMatching(/not checked .*too busy/)]);
  });

  describe('that another host proposed', () => {
    const { threshold, parties, requesters, policy } = KEY;
    const before = { threshold, parties, requesters, policy };
    const changeSession = (after: typeof before | null, needs = 1): SessionResponse => ({
      ...SESSION,
      kind: 'reshare',
      state: 'proposed',
      keyId: KEY.keyId,
      key: 'release',
      waitingFor: [PEER_A],
      change: {
        state: 'open',
        key: 'release',
        answer: 'waiting',
        waitingFor: [PEER_A],
        needs,
        before,
        after,
      },
    });
    const serve = (session: SessionResponse): void => {
      const { sessions } = h.node;
      const agreed: SessionResponse = {
        ...session,
        state: 'ready',
        waitingFor: [],
        ...(session.change && { change: { ...session.change, state: 'agreed', needs: 0 } }),
      };
      const approve = async (): Promise<SessionResponse> => {
        h.node.calls.push(['approve']);
        return agreed;
      };
      h.node.set('sessions', {
        ...sessions,
        get: () => session,
        inspect: async () => session,
        approve,
      });
      onTestFinished(() => h.node.set('sessions', sessions));
    };
    const withoutUs = { ...before, parties: parties.slice(1) };
    const APPROVE = ['session', 'approve', SESSION.sessionId];

    it.each([
      [
        'a retirement',
        changeSession(null),
        /If you approve, key release will be retired on all hosts/,
      ],
      [
        'one of two approvals of a retirement',
        changeSession(null, 2),
        /Once 2 operators, including you, approve/,
      ],
      [
        'the loss of the local share',
        changeSession(withoutUs),
        /This host will lose its share of key release/,
      ],
    ])('requires confirmation for %s', async (_what, session, loss) => {
      serve(session);
      const no = await run(APPROVE, { terminal: true, input: 'no\n' });
      expect([no.code, no.stderr, h.node.calls]).toEqual([2, expect.stringMatching(loss), []]);
      expect((await run([...APPROVE, '--yes', 'other'])).code).toBe(2);
      expect((await run([...APPROVE, '--yes', 'release'], { terminal: true })).code).toBe(0);
      expect(h.node.calls).toHaveLength(1);
    });

    it('lets a script approve a retirement only with the name of the key', async () => {
      serve(changeSession(null));
      for (const more of [[], ['--yes'], ['--json'], ['--quiet']])
        expect([(await run([...APPROVE, ...more])).code, h.node.calls]).toEqual([2, []]);
      serve(changeSession(withoutUs));
      expect((await run(APPROVE)).code).toBe(0);
    });

    it('shows what depends on the key before a retirement', async () => {
      serve(changeSession(null));
      expect((await run(APPROVE, { terminal: true, input: 'no\n' })).stderr).toMatch(USAGE);
      expect((await run(APPROVE)).stderr).toMatch(USAGE);
    });

    it('reports that the key is retired', async () => {
      serve(changeSession(null));
      const ran = await run(APPROVE, { terminal: true, input: 'release\n' });
      expect(ran.stderr).toContain('key release is retired and can no longer sign');
      expect(ran.stdout).toMatch(/^state +retired$/m);
    });
  });

  it('does not ask if nothing is lost', async () => {
    const all = ['--threshold', '2', '--participants', `${PEER_A},${PEER_B}`];
    const ran = await run(['key', 'reshare', 'release', ...all], { terminal: true });
    expect([ran.code, ran.stderr]).toEqual([0, expect.not.stringContaining('Type the name')]);
  });
});

describe('--out', () => {
  const sign = (path: string, options: Partial<Options> = {}): Promise<Ran> =>
    run(['sign', 'release', '--message', 'a', '--out', path], options);

  it('asks on a terminal before it replaces a file that is not a signature', async () => {
    const path = join(h.dir, 'app.tar.gz');
    await writeFile(path, 'what was to be signed');
    expect((await sign(path, { terminal: true, input: '\n' })).code).toBe(2);
    expect(await readFile(path, 'utf8')).toBe('what was to be signed');
    expect((await sign(path, { terminal: true, input: 'app.tar.gz\n' })).code).toBe(0);
    expect((await readFile(path)).toString('hex')).toBe(signed('a').signature);
  });

  it('replaces a signature without asking, but no other file in a script', async () => {
    const path = join(h.dir, 'app.sig');
    expect((await sign(path)).code).toBe(0);
    expect((await sign(path, { terminal: true })).stderr).toMatch(/app\.sig already exists/);
    for (const text of ['anything', '5a'.repeat(32), `${'5a'.repeat(32)}\n`]) {
      await writeFile(path, text);
      expect((await sign(path)).code).toBe(8);
      expect(await readFile(path, 'utf8')).toBe(text);
    }
  });
});

describe('completion', () => {
  it.each([
    ['keys', 'release\n'],
    ['hosts', `${PEER_A}\nshelf\n`],
    ['sessions,keys', `${SESSION.sessionId}\nrelease\n`],
    ['settings', 'log.level\n'],
    ['written', ''],
  ])('%s come from the daemon', async (kind, words) => {
    // Stop the clock, because completion prints nothing if the daemon takes more than 300 ms.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldClearNativeTimers: true });
    onTestFinished(() => void vi.useRealTimers());
    expect(await run(['completion', kind])).toMatchObject({ code: 0, stdout: words, stderr: '' });
  });

  it('prints nothing without a daemon', async () => {
    const env = { BZZZ_CONTROL_SOCKET: join(h.dir, 'nobody') };
    const ran = await run(['completion', 'keys'], { env, terminal: true });
    expect(ran).toMatchObject({ code: 0, stdout: '', stderr: '' });
  });

  it.each([
    ['key show ', ['--json', 'release']],
    ['sign rel', ['release']],
    ['roster remove s', ['shelf']],
    ['key repair release sh', ['shelf']],
    ['key reshare release --participants attic,s', ['attic,shelf']],
    ['sign release --file ', []],
    ['config set log', ['log.level']],
    ['config unset ', ['--temporary', 'log.level']],
    ['nothing lea', ['leader', 'leave']],
  ])('in bash: %s', async (line, words) => {
    const typed = line.split(' ');
    const script = [
      (await run(['completion', 'bash'])).stdout,
      'bzzz() { case $2 in *hosts*) echo shelf ;; esac; case $2 in *keys*) echo release ;; esac',
      'case $2 in settings | written) echo log.level ;; esac; }',
      `COMP_WORDS=(bzzz ${typed.map((word) => `'${word}'`).join(' ')})`,
      `COMP_CWORD=${typed.length}; _bzzz; echo "\${COMPREPLY[@]}"`,
    ].join('\n');
    const ran = spawnSync('bash', ['-c', script], { encoding: 'utf8', timeout: 20_000 });
    const found = ran.stdout
      .trim()
      .split(' ')
      .filter((word) => word !== '');
    expect(ran.stderr).toBe('');
    const isWhole = !line.endsWith(' ') || words.length === 0;
    expect(found.toSorted()).toEqual(isWhole ? words : expect.arrayContaining(words));
  });
});

describe('jobs', () => {
  it('ls prints the full reason for a failure', async () => {
    const list = h.node.jobs;
    const result = 'the holder of the second share has been away for longer than anybody waits';
    h.node.set('jobs', () => [{ ...JOB, state: 'failed', result }]);
    const { stdout } = await run(['job', 'ls']);
    h.node.set('jobs', list);
    expect(stdout).toContain(`\n${JOB.id.slice(0, 16)} failed: ${result}\n`);
  });

  it('submit refuses an unknown key', async () => {
    const ran = await run(['job', 'submit', 'refresh', 'relase@3']);
    expect(ran).toMatchObject({ code: 4, stderr: expect.stringContaining('relase') });
    expect(h.node.calls).toEqual([]);
    expect((await run(['job', 'submit', 'repair', 'ucxl://a:b@c:d/x'])).code).toBe(0);
  });
});

describe('--quiet prints the bare result', () => {
  it.each<readonly [readonly string[], string]>([
    [['sign', 'release', '--message', 'a'], signed('a').signature],
    [['key', 'create', 'release', '--threshold', '2', '--parties', '2'], KEY.keyId],
    [['key', 'ls'], KEY.keyId],
    [['key', 'export', 'release'], '-----BEGIN'],
    [['roster'], `${PEER_A}\n${PEER_B}`],
    [['session', 'ls'], SESSION.sessionId],
    [['leave'], ''],
    [['status'], ''],
  ])('%j', async (args, result) => {
    const ran = await run([...args, '-q'], { terminal: args[0] !== 'leave' });
    expect(ran).toMatchObject({ code: 0, stderr: '', stdout: result === '' ? '' : `${result}\n` });
  });

  it('unless --json is also given', async () => {
    expect(JSON.parse((await run(['key', 'ls', '-q', '--json'])).stdout)).toEqual([KEY]);
  });

  it('that verify accepts from sign -q', async () => {
    const path = join(h.dir, 'hex.sig');
    await writeFile(path, (await run(['sign', 'release', '--message', 'a', '-q'])).stdout);
    const given = ['--message', 'a', '--signature-file', path];
    expect((await run(['verify', 'release', ...given])).stdout).toMatch(/^valid/);
  });
});
