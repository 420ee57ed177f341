/** Tests concurrent updates to one key in the keyring while the disk is slow. */
import { expect, it } from 'vitest';
import type { KeyValue } from '../../../src/base/ports.ts';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { Keyring } from '../../../src/mpc/keys/keyring.ts';
import { memoryKeyValue, quietLogger } from '../../support/world.ts';
import { CLUSTER, SIGNERS, toySigner } from '../protocols/dkg/network.ts';
import { certificateDeps, makeKey, reshareNetwork } from '../protocols/dkg/reshare/support.ts';

const held = makeKey(2, 3);
const { keyInfo: key } = held.certified;
const refresh = reshareNetwork(held, { threshold: 2, parties: [0, 1, 2] })
  .start()
  .run();
const link = refresh.nodes.find(({ disk }) => disk.certificate)?.disk.certificate as Uint8Array;
const { id, body } = createChange(key, 0, { ...keyConfigOf(key), policy: 'approve' });
const consents = SIGNERS.filter(({ peerId }) => key.parties.some((one) => one.peerId === peerId))
  .slice(0, 2)
  .map((signer) => signConsent(id, 1_000, CLUSTER, toySigner(signer)).envelope);

const open = (kv: KeyValue) =>
  Keyring.open({
    kv,
    wallMs: () => 1_000,
    self: SIGNERS[0]?.peerId as never,
    log: quietLogger,
    clusterId: CLUSTER,
    certificates: certificateDeps,
    roster: () => ({ members: new Map(), statusOf: () => 'removed' }),
  });

it.each(['new shares first', 'new rules first'])(
  'the keyring keeps both a refresh and a rule change that arrive concurrently: %s',
  async (order) => {
    const map = new Map<string, Uint8Array>();
    const kv = memoryKeyValue(map);
    const slow: KeyValue = {
      ...kv,
      batch: async (...args) => {
        await kv.batch(...args);
        await new Promise((done) => setTimeout(done, 5));
      },
    };
    const ring = await open(slow);
    await ring.add(held.certificate);
    const updates = [
      () => ring.addEpoch(key.keyId, link),
      () => ring.addChange(key.keyId, { body, consents }),
    ];
    if (order === 'new rules first') updates.reverse();
    await Promise.all(updates.map((tell) => tell()));
    for (const one of [ring, await open(kv)]) {
      expect(one.get(key.keyId).key).toMatchObject({ epoch: 1, policy: 'approve' });
    }
  },
);
