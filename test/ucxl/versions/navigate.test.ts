/** Tests stepping through the history of an address from a version that the client selects. */
import { beforeAll, describe, expect, it } from 'vitest';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { navigate } from '../../../src/ucxl/versions/queries/navigate.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

let host: TestHost;
const pins: string[] = [];
beforeAll(async () => {
  const lan = new TestLan();
  host = await lan.add('ann');
  for (const text of ['one', 'two', 'three', 'four']) {
    const { version } = await lan.runUntilSettled(putText(host, text));
    pins.push(version.pin ?? '');
  }
});

const walk = async (from: string, steps: number): Promise<number[] | undefined> => {
  const address = parseConcrete(PAGE.replace('/page.md', `${from}/page.md`));
  const navigation = await navigate(host.store, address, steps, async () => {});
  return navigation?.path.map(({ seq }) => seq);
};

describe('navigation', () => {
  it('returns all visited versions in order', async () => {
    expect(await walk('', 0)).toEqual([4]);
    expect(await walk('', -2)).toEqual([4, 3, 2]);
    expect(await walk('/*~1', 3)).toEqual([1, 2, 3, 4]);
    expect(await walk('/~~2', 1)).toEqual([2, 3]);
    expect(await walk(`/*=${pins[2]}`, -1)).toEqual([3, 2]);
  });

  it.each([
    ['', 1, '^^1'],
    ['/*~2', 3, '^^3'],
    ['/*~2', -2, '~~2'],
    ['/*~5', 0, '*~5'],
  ])(
    'from %j by %i is out of range, and the error reports the valid range',
    async (from, steps, temporal) => {
      await expect(walk(from, steps)).rejects.toMatchObject({
        code: 'TEMPORAL_OUT_OF_RANGE',
        message: expect.stringContaining(`version ${temporal} not found at`),
        why: 'the available versions are 1 to 4',
        details: { first: 1, last: 4 },
      });
    },
  );

  it('returns undefined for an address without versions', async () => {
    const nowhere = parseConcrete('ucxl://shared:notes@lab:handbook/none.md');
    expect(await navigate(host.store, nowhere, 0, async () => {})).toBeUndefined();
  });
});
