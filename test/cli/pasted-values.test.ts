import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { Context } from '../../src/cli/terminal/context.ts';
import { askPasted, withPastedValues } from '../../src/cli/terminal/pasted-values.ts';

/** Returns the value or the error's code, and the input that a shell would read afterwards. */
async function paste(...chunks: string[]) {
  const stream = new PassThrough();
  const stdin = Object.assign(stream, { setRawMode: () => stream });
  const sink = { write: () => true };
  const result = askPasted({ stdin, out: sink, err: sink, env: {} }, 'link').catch(
    ({ code }) => code,
  );
  for (const chunk of chunks) {
    stdin.write(chunk);
    await nextTurn();
  }
  return [await result, stdin.read()];
}

it.each([
  [['bzzz-link1.ab', 'cd\r'], 'bzzz-link1.abcd'],
  [[' bzzz1ab\r', 'cd \r'], 'bzzz1abcd'],
  [['bzzz1ab$(true)cd\r'], 'BAD_USAGE'],
  [['bzzz1abcd\r', 'true;\r'], 'BAD_USAGE'],
  [['\r'], 'BAD_USAGE'],
  [['bzzz1\x03', 'true\r'], 'INTERRUPTED'],
])('reads all of the paste %j', async (chunks, expected) => {
  expect(await paste(...chunks)).toEqual([expected, null]);
});

it('says why it stops if the next link is pasted instead of a confirmation', async () => {
  const stream = new PassThrough();
  const stdin = Object.assign(stream, { setRawMode: () => stream });
  let printed = '';
  const sink = {
    write(text: string): boolean {
      printed += text;
      if (text.endsWith('Enter: ')) stdin.write('bzzz-link1.abcd\r');
      return true;
    },
  };
  const context = { interactive: true, io: { stdin, err: sink } } as unknown as Context;
  await expect(withPastedValues(context, ['LINK'], ['LINK', 'link'])).rejects.toMatchObject({
    code: 'INTERRUPTED',
  });
  expect(printed).toContain('cancelled: to confirm');
});
