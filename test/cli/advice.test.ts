/** Tests that errors and notices give advice that works when it is followed. */
import { describe, expect, it } from 'vitest';
import { checkScope, checkTarget } from '../../src/auth/scope.ts';
import { waitingText } from '../../src/cli/commands/texts/key-changes.ts';
import { writeOutput } from '../../src/cli/terminal/output-file.ts';

describe('the hint for a missing token permission', () => {
  const grant = { token: 'ci', may: [{ scope: 'sign', key: 'aa', name: 'release' }] } as never;
  const suggesting = (may: string) =>
    expect.objectContaining({
      hint: expect.stringContaining(`\`bzzz token create --name NAME --may ${may}\``),
    });

  it('keeps the permissions that the token has', () => {
    expect(() => checkScope('read', grant, 'GET /v1/keys')).toThrow(
      suggesting('sign:release,read'),
    );
  });

  it('names the missing scope', () => {
    const why = 'the request needs the scope read, but the token has only sign:release';
    expect(() => checkScope('read', grant, 'GET /v1/keys')).toThrow(
      expect.objectContaining({ why }),
    );
  });

  it('says so if the token has no scope left', () => {
    const why = 'the request needs the scope read, but the token has none';
    expect(() => checkScope('read', { token: 'old', may: [] } as never, 'GET /v1/keys')).toThrow(
      expect.objectContaining({ why }),
    );
  });

  it('adds the slash that makes a path a directory', () => {
    const root = 'ucxl://shared:files@bzzz:root';
    const file = { token: 'ci', may: [{ scope: 'write', address: `${root}/site` }] } as never;
    expect(() => checkTarget(file, { address: `${root}/site/a/b` })).toThrow(
      suggesting('write:site/'),
    );
    expect(() => checkTarget(file, { address: `${root}/site2` })).toThrow(
      suggesting('write:site,write:site2'),
    );
  });

  it('names the key or the address', () => {
    expect(() => checkTarget(grant, { key: 'bb', name: 'ada' } as never)).toThrow(
      suggesting('sign:release,sign:ada'),
    );
    expect(() => checkTarget(grant, { address: 'ucxl://shared:a@lab:b/c' })).toThrow(
      suggesting('sign:release,write:ucxl://shared:a@lab:b/c'),
    );
  });
});

it('a key change without remaining approvers does not list an empty set of them', () => {
  const change = { sessionId: 'aa', state: 'open', waitingFor: [], needs: 1 };
  expect(waitingText({} as never, change as never, String)).toBe(
    'no other holder is left to approve this change',
  );
});

it('writing into a missing directory names the directory', async () => {
  await expect(
    writeOutput(
      { signal: new AbortController().signal } as never,
      'missing-directory/key.pub',
      new Uint8Array(),
    ),
  ).rejects.toMatchObject({
    code: 'DISK_FAILED',
    why: 'the directory missing-directory does not exist',
  });
});
