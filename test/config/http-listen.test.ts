/** Tests parsing of `BZZZ_HTTP_LISTEN`, and detection of a port shared with libp2p. */
import { expect, it } from 'vitest';
import { parseHttpListen, sharesPort } from '../../src/config/http-listen.ts';

it.each([
  [':8750', '', false],
  ['*:8750', '', false],
  ['[::]:8750', '', false],
  ['[fe80::1]:8750', 'fe80::1', false],
  ['127.0.0.1:8750', '127.0.0.1', false],
  ['HTTP://10.0.0.5:8750/', '10.0.0.5', true],
])('parses %s', (typed, host, isPlain) => {
  expect(parseHttpListen(typed)).toEqual({ host, port: 8_750, isPlain });
});

it.each(['[127.0.0.1]:8750', '::1:8750', '127.0.0.1', ':70000', 'https://10.0.0.5:8750', ''])(
  'rejects %j',
  (typed) => expect(parseHttpListen(typed)).toBeUndefined(),
);

it.each([
  [':4750', '/ip4/192.168.1.7/tcp/4750', true],
  ['127.0.0.1:4750', '/ip4/0.0.0.0/tcp/4750', true],
  ['localhost:4750', '/ip4/127.0.0.1/tcp/4750', true],
  ['127.0.0.1:4750', '/ip4/192.168.1.7/tcp/4750', false],
  ['[::1]:4750', '/ip4/0.0.0.0/tcp/4750', false],
  ['127.0.0.1:4750', '/ip4/0.0.0.0/tcp/4751', false],
])('HTTP at %s and libp2p at %s share a port: %s', (typed, listen, shares) => {
  const address = parseHttpListen(typed);
  expect(address && sharesPort(address, [listen])).toBe(shares);
});
