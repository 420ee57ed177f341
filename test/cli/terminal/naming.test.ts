/** How the CLI displays host names. */
import { expect, it } from 'vitest';
import { nameLookup } from '../../../src/cli/terminal/host-names.ts';
import { resolveMember } from '../../../src/roster/reference.ts';

const peer = (end: string): string => `12D3KooW${'x'.repeat(38)}${end}`;
const [A, B, C] = [peer('nQ7vQb'), peer('kT3mRz'), peer('aW9pLe')];

it('hosts with the same name are distinguished by an id suffix that commands accept', () => {
  const members = [A, B].map((peerId) => ({ peerId, name: 'raspberrypi' }));
  const called = nameLookup([...members, { peerId: C, name: 'cellar' }]);
  expect([A, B, C].map(called)).toEqual([
    'raspberrypi (..nQ7vQb)',
    'raspberrypi (..kT3mRz)',
    'cellar',
  ]);
  expect(resolveMember(members, '..kT3mRz')).toBe(B);
});

it('a name cannot impersonate another host or move the cursor', () => {
  const members = [
    { peerId: A, name: 'attic' },
    { peerId: B, name: 'attic (..nQ7vQb)' },
    { peerId: C, name: 'cellar\u001b[2J' },
  ];
  expect([A, B, C].map(nameLookup(members))).toEqual([
    'attic',
    'attic (..nQ7vQb) (..kT3mRz)',
    'cellar\\u001b[2J',
  ]);
});

it('an unnamed host or a non-member is shown by its id', () => {
  expect(nameLookup([{ peerId: A }])(A)).toBe('12D3KooW..nQ7vQb');
  expect(nameLookup([])(B)).toBe('12D3KooW..kT3mRz');
  expect(nameLookup([], true)(B)).toBe(B);
});
