/** Tests that a signer reports its share for the audit log even if it never sees a result. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { encodeJws } from '../../../src/formats/jws.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.start(2);
  const key = { name: 'any', suite: 'ed25519', threshold: 2, parties: 2 };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
});
afterAll(() => cluster.stop());

it.each([
  ['jws', encodeJws('{"alg":"EdDSA"}', '{"jti":"a1"}'), true],
  ['raw', utf8Bytes('hello'), false],
])(
  'reports a share for a %s message if the requester keeps the result',
  async (form, message, isEarly) => {
    const [requester, signer] = [cluster.node(0), cluster.node(1)];
    signer.events.length = 0;
    const hasShared = (): boolean => signer.events.some(({ data }) => data.event === 'share');
    const reports = () => signer.events.filter(({ kind }) => kind === 'audit.contributed');
    cluster.net.tamper = ({ from }) => (from === requester.peerId && hasShared() ? 'drop' : 'pass');

    const request = { key: 'any', message, fresh: false, timeoutMs: 1_500 };
    const { sessionId } = await requester.party.sign(request, forever());
    expect(reports()).toHaveLength(Number(isEarly));
    await until('the session ends on the signer', () =>
      signer.events.some(
        ({ kind, data }) => kind === 'session.expired' && data.sessionId === sessionId,
      ),
    );
    expect(reports()).toMatchObject([
      { data: { sessionId, requester: requester.peerId, key: 'any', what: { form } } },
    ]);
  },
);
