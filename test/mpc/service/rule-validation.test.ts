/**
 * Tests that holders validate the rules in a key change themselves instead of trusting the
 * requester.
 */
import { expect, it, onTestFinished } from 'vitest';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { clusterId, forever, keyEverywhere, TestCluster } from './cluster.ts';

it('a holder does not ask its operator about a change with malformed rules', async () => {
  const cluster = await TestCluster.start(2, { consents: () => false });
  onTestFinished(() => cluster.stop());
  const [requester, holder] = [cluster.node(0), cluster.node(1)];
  const allow = ['ssh-cert:principal=ops,max=1h'];
  await requester.party.createKey(
    { name: 'ca', suite: 'ed25519', threshold: 2, parties: 2, allow },
    forever(),
  );
  await keyEverywhere(cluster);
  const { key, changeCount: changes } = requester.deps.keyring.get('ca');
  const propose = (principal: string) => {
    const rules = [{ form: 'ssh-cert', limits: [['principal', principal] as const] }];
    const { id, body } = createChange(key, changes, { ...keyConfigOf(key), allow: rules });
    const consent = signConsent(id, Date.now(), clusterId, requester.signer).envelope;
    return { id, message: { body, consents: [consent], denials: [] } };
  };
  const [malformed, valid] = [propose('ops,max=1h'), propose('ops')];

  const request = encodeChanges([malformed.message, valid.message]);
  await requester.deps.direct.request(holder.peerId, CHANGE_TOPIC, request);

  expect(holder.party.sessions.waiting().map(({ sessionId }) => sessionId)).toEqual([valid.id]);
});
