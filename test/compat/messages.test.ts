/** Pins the messages sent to hosts of the first release, which reject any unknown field. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { messages } from './messages.ts';

it('messages to hosts of the first release match the bytes that release wrote', async () => {
  const written = readFileSync(join(import.meta.dirname, 'messages.txt'), 'utf8');
  const now = Object.entries(await messages()).map(([name, bytes]) => `${name}: ${toHex(bytes)}\n`);
  expect(now.join('')).toBe(written);
});
