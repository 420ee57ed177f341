/** The commands for decision records, against a control server. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { requestIdOf } from '../../src/schemas/idempotency-key.ts';
import { checkDecision } from '../../src/ucxl/decisions/decision.ts';
import { DECISION_TYPE } from '../../src/ucxl/decisions/names.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Ran } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

const run = (...args: string[]): Promise<Ran> =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

const A = 'ucxl://shared:decisions@lab:web/a';

it('put reports an invalid field of a decision, not an option with the same name', async () => {
  const file = join(h.dir, 'wrong.json');
  const links = [{ to: A, type: 'needs' }];
  const decision = { id: 'a', kind: 'b', status: 'c', reasons: [], links, refs: [] };
  await writeFile(file, JSON.stringify(decision));
  const { put } = h.node;
  h.node.set('put', async (_address, source) => {
    await checkDecision(source);
    throw new Error('it passed');
  });
  const ran = await run('put', A, '--file', file, '--type', 'decision');
  h.node.set('put', put);
  expect([ran.code, ran.stderr]).toEqual([
    2,
    expect.stringContaining('invalid field "links.0.type" in decision record'),
  ]);
});

it('put sends the content type, and identifies a retried write by --request', async () => {
  const file = join(h.dir, 'a.json');
  await writeFile(file, '{}');
  const requests: unknown[] = [];
  const { put, removeVersion } = h.node;
  h.node.set('put', async (address, source, how) => {
    requests.push([how.type, how.request]);
    return put(address, source, how);
  });
  h.node.set('removeVersion', async (address, how) => {
    requests.push(how.request);
    return removeVersion(address, how);
  });
  const request = requestIdOf('monday', '');
  for (const type of ['decision', 'text/plain']) {
    const ran = await run('put', A, '--file', file, '--type', type, '--request', 'monday');
    expect(ran.code, ran.stderr).toBe(0);
  }
  expect((await run('rm', A, '--request', 'monday')).code).toBe(0);
  expect(requests).toEqual([[DECISION_TYPE, request], ['text/plain', request], request]);
  const wrong = await run('put', A, '--file', file, '--type', 'text');
  expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('such as text/plain')]);
  const long = await run('rm', A, '--request', 'x'.repeat(256));
  expect([long.code, long.stderr]).toEqual([2, expect.stringContaining('--request')]);
});

it('links prints every page as text, and warns if results may be incomplete', async () => {
  const requests: unknown[] = [];
  h.node.set('query', async (address, query) => {
    requests.push([address, query]);
    const isFirst = query.after === undefined;
    const link = { depth: isFirst ? 1 : 2, type: 'depends-on', from: A, to: `${A}/b` } as const;
    const words = isFirst
      ? { id: 'b', kind: 'law\u001b[2J', status: 'a\nb' }
      : { id: null, kind: null, status: null };
    const found = { ...link, ...words, address: `${A}/${isFirst ? 'b' : 'c'}` };
    return { found: [found], partial: !isFirst, next: isFirst ? found.address : null };
  });
  const args = ['links', A, '--back', '--depth', '9', '--type', 'depends-on'];
  const ran = await run(...args);
  expect(ran.stdout.split('\n')).toEqual([
    'DEPTH  LINK        STATUS    KIND          ADDRESS',
    `1      depends-on  a\\u000ab  law\\u001b[2J  ${A}/b`,
    `2      depends-on      ${A}/c`,
    '',
  ]);
  expect(ran.stderr).toMatch(/^warning: some links may be missing/);
  const query = { back: true, depth: 9, type: 'depends-on' };
  expect(requests).toEqual([
    [A, query],
    [A, { ...query, after: `${A}/b` }],
  ]);
  const { stdout, stderr } = await run(...args, '--json');
  const pages = stdout.trimEnd().split('\n');
  expect(pages.map((line) => JSON.parse(line).found[0].status)).toEqual(['a\nb', null]);
  expect(stderr).toBe('');
  expect((await run(...args, '--quiet')).stdout).toBe(`${A}/b\n${A}/c\n`);
  const wrong = await run('links', A, '--type', 'because-of');
  expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('derived-from')]);
});
