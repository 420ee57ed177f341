/** A refused command names itself instead of a route, and gives the reason for that operation. */
import { expect, it, onTestFinished } from 'vitest';
import { ownerReason } from '../../src/api/owner-reasons.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { toCliError } from '../../src/cli/terminal/cli-error.ts';
import { Command } from '../../src/cli/terminal/examples.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

it('every operation that is restricted to the owner has a reason', () => {
  const restricted = ROUTES.filter(({ operation }) => operation.scope === 'owner');
  expect(restricted.length).toBeGreaterThan(30);
  expect(restricted.map(({ name }) => name).filter((route) => !ownerReason(route))).toEqual([]);
});

it("`token ls` tells a member of the daemon's group why it is refused", async () => {
  const h = await Harness.withGroup();
  onTestFinished(() => h.stop());
  const { code, stderr } = await inProcess(['--socket', h.groupPath, 'token', 'ls'], {
    home: h.dir,
  });
  expect(code).toBe(7);
  expect(stderr).toMatch(/^error: `bzzz token ls` is restricted .*\nwhy: API tokens decide /);
});

it.each([
  [
    'the token ci does not allow GET /v1/audit',
    'GET /v1/audit',
    'the token ci does not allow `bzzz audit`',
  ],
  ['cannot read GET /v1/audit', undefined, 'cannot read GET /v1/audit'],
])('"%s" for the route %s is shown as "%s"', (message, route, shown) => {
  const command = new Command('bzzz').command('audit');
  const error = new BzzzError('UNAUTHORISED', message, { details: route ? { route } : {} });
  expect(toCliError(error, command, []).message).toBe(shown);
});

it('a refused purge does not claim that `rm` itself is restricted', () => {
  const command = new Command('bzzz').command('rm').setOptionValue('purge', true);
  const route = 'POST /v1/records/purge';
  const refusal = new BzzzError('UNAUTHORISED', `${route} is restricted to the owner`, {
    details: { route },
  });
  expect(toCliError(refusal, command, []).message).toMatch(/^`bzzz rm --purge` is restricted/);
});
