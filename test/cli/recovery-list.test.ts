/** What the commands tell the owners about a recovery list before they use it. */
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { checkPresentedLine, ownListWarnings } from '../../src/cli/commands/replace-list.ts';
import { listChangesText } from '../../src/cli/commands/texts/recovery-changes.ts';
import { readRecoveryListFile } from '../../src/cli/terminal/recovery-list-file.ts';
import { commentedKeyLines } from '../../src/mpc/protection/recovery-list.ts';

const line = (host: string, key = host) => ({
  host,
  recipient: `age-${key}`,
  passKey: `pass-${key}`,
});
const [attic, cellar, shed] = [line('attic'), line('cellar'), line('shed')];
const hosts = [attic, cellar].map(({ host, ...key }) => ({
  peerId: `id-${host}`,
  name: host,
  ...key,
}));

it('shows no changes for the first list or an unchanged one', () => {
  expect(listChangesText({ hosts: [] }, [attic])).toBe('');
  expect(listChangesText({ hosts }, [cellar, line('id-attic', 'attic')])).toBe('');
});

it('shows each changed, added and dropped line', () => {
  const lines = [line('id-attic', 'new'), { ...cellar, passKey: 'pass-thief' }, line('barn')];
  expect(listChangesText({ hosts, waiting: [shed] }, lines)).toBe(`attic: recovery key changed
  - id-attic age-attic pass-attic
  + id-attic age-new pass-new
cellar: pass key changed
  - id-cellar age-cellar pass-cellar
  + cellar age-cellar pass-thief
barn: added
  + barn age-barn pass-barn
shed: dropped
  - shed age-shed pass-shed
`);
});

it('finds a line that was appended to a comment', () => {
  const passKey = `bzzzpass1${'q'.repeat(58)}`;
  const text = `# HOST age1... bzzzpass1...\r\n# notesshed age1 ${passKey}\n`;
  expect(commentedKeyLines(text, [attic])).toEqual([2]);
  expect(commentedKeyLines(text, [{ ...shed, passKey }])).toEqual([]);
});

it('refuses a file with such a line', async () => {
  const input = `# notesshed age1 bzzzpass1${'q'.repeat(58)}\n`;
  const context = { io: { stdin: Readable.from([Buffer.from(input)]) }, warnAlways: () => {} };
  await expect(readRecoveryListFile('-', context as never)).rejects.toThrow(
    "line 1: a host's line is inside a comment",
  );
});

it('accepts only its own line from a new host', () => {
  const lines = [attic, line('shed', 'old'), shed];
  const host = { peerId: 'id-shed' as PeerId, name: 'shed' };
  checkPresentedLine(host, shed, lines);
  for (const key of [attic, line('old'), line('thief'), { ...shed, passKey: 'thief' }])
    expect(() => checkPresentedLine(host, key, lines)).toThrow(
      'shed (id-shed) is not in your list',
    );
});

it('names the holders that the list of a replacement omits', () => {
  const plan = {
    keys: [{ changes: ['1'], holders: ['id-attic', 'id-cellar', 'id-shed'] }],
  } as never;
  expect(ownListWarnings([shed], plan, { hosts }).join()).toContain('for attic and cellar;');
  expect(ownListWarnings([attic, cellar, shed], plan, { hosts })).toEqual([]);
});
