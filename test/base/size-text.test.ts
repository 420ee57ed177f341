import { expect, it } from 'vitest';
import { limitText, sizeText } from '../../src/base/size-text.ts';

it.each([
  [0, '0 B', '0 bytes'],
  [1, '1 B', '1 byte'],
  [48_000, '46.9 KiB', '48000 bytes'],
  [65_536, '64 KiB', '64 KiB'],
  [1_572_864, '1.5 MiB', '1536 KiB'],
  [2 ** 30 + 1, '1 GiB', '1073741825 bytes'],
])('%i bytes are the size %s and the limit %s', (bytes, size, limit) => {
  expect([sizeText(bytes), limitText(bytes)]).toEqual([size, limit]);
});
