/** Tests the detection of test files that have become slower. */
import { expect, it } from 'vitest';
import { slowerFiles, type Times } from './slower.ts';

const same = (seconds: number) => ({ wall: seconds, processor: seconds });
const recorded: Times = { 'a.test.ts': same(40), 'b.test.ts': same(60), 'c.test.ts': same(20) };
const namesOf = (took: Times): readonly string[] =>
  slowerFiles(took, recorded).map(({ file, what }) => `${file} ${what}`);

it('reports a file whose wall or CPU time has more than doubled', () => {
  expect(namesOf({ ...recorded, 'c.test.ts': { wall: 45, processor: 20 } })).toEqual([
    'c.test.ts wall',
  ]);
  expect(namesOf({ ...recorded, 'c.test.ts': { wall: 20, processor: 45 } })).toEqual([
    'c.test.ts processor',
  ]);
});

it('reports nothing if the entire machine is slower', () => {
  const slower = Object.entries(recorded).map(([file, { wall }]) => [file, same(3 * wall)]);
  expect(namesOf(Object.fromEntries(slower))).toEqual([]);
});

it('ignores a file without a recorded time', () => {
  expect(namesOf({ ...recorded, 'new.test.ts': same(500) })).toEqual([]);
});

it('reports nothing if there are too few other files to compare with', () => {
  expect(namesOf({ 'a.test.ts': same(400), 'c.test.ts': same(20) })).toEqual([]);
});
