/** Tests the client library's channels on the mock backend. */
import { expect, it } from 'vitest';
import { connect } from '../../src/client/node/connect.ts';

it('the mock backend delivers messages, reports loss and refuses bad input', async () => {
  const bzzz = connect({ backend: 'mock' });
  await bzzz.publish('deploy', 'too early');
  const events = bzzz.subscribe('deploy');
  const next = async () => (await events.next()).value;
  expect(await next()).toEqual({ kind: 'subscribed' });
  await bzzz.publish('other', 'elsewhere');
  await bzzz.publish('deploy', 'web 1.4');
  expect(await next()).toMatchObject({ kind: 'message', sender: 'mock', message: 'web 1.4' });

  for (let n = 0; n < 300; n++) await bzzz.publish('deploy', `${n}`);
  const seen = [await next(), await next()];
  expect(seen).toContainEqual({ kind: 'lagged', missed: expect.any(Number) });
  await events.return();

  await expect(bzzz.publish('a', 'x'.repeat(8_193))).rejects.toMatchObject({ code: 'TOO_LARGE' });
  await expect(bzzz.subscribe('a b').next()).rejects.toMatchObject({ code: 'BAD_REQUEST' });

  const waiting = bzzz.subscribe('deploy');
  await waiting.next();
  const end = waiting.next();
  await bzzz.close();
  expect(await end).toMatchObject({ done: true });
});
