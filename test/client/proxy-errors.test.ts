/** The error pages of a reverse proxy become errors that name the proxy. */
import { expect, it } from 'vitest';
import { decodeError } from '../../src/client/responses.ts';

it.each([
  [413, 'TOO_LARGE'],
  [502, 'DAEMON_UNREACHABLE'],
  [504, 'DAEMON_UNREACHABLE'],
])('an HTML page with status %i becomes %s', (status, code) => {
  expect(decodeError(status, '<html><body>nginx</body></html>')).toMatchObject({
    code,
    message: expect.stringContaining('proxy'),
  });
});

it("the daemon's own error with such a status is kept", () => {
  expect(decodeError(503, '{"error":{"code":"BUSY","message":"busy"}}').code).toBe('BUSY');
});
