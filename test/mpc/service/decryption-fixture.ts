/**
 * Test fixture: five hosts with a 2-of-3 decryption key. `a`, `b` and `c` hold it, `a` and `d` are
 * its requesters, and `e` is a bystander.
 */
import { expect, onTestFinished } from 'vitest';
import type { BzzzError } from '../../../src/base/errors.ts';
import type { Input } from '../../../src/mpc/protocols/decrypt/request.ts';
import type { Caller } from '../../../src/mpc/protocols/decrypt/service.ts';
import { type DecryptMessage, decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import { parseCiphertext } from '../../../src/threshold/decrypt/tdh2.ts';
import { testSigner } from '../../support/world.ts';
import { type ClusterOptions, forever, type TestNode } from './cluster.ts';
import { entryAt, KeyFixture, key } from './key-fixture.ts';

export const SECRET = 'correct horse battery staple';
export const label = 'prod/db';
const associatedData = new Uint8Array();

export const caller = (timeoutMs = 30_000, signal = forever()): Caller => ({
  permit: (keys) => keys,
  timeoutMs,
  signal,
});

export async function start(rules: object = {}, setup?: ClusterOptions) {
  const signers = await Promise.all(['node0', 'node3'].map(testSigner));
  const requesters = signers.map(({ peerId }) => peerId);
  const fixture = await KeyFixture.start(5, { suite: 'tdh2', requesters, ...rules }, setup);
  onTestFinished(() => fixture.cluster.stop());
  const [a, b, c, d, e] = fixture.nodes;
  return { cluster: fixture.cluster, nodes: fixture.nodes, a, b, c, d, e };
}

export const encrypt = ({ party }: TestNode): Uint8Array =>
  party.encrypt(key, { label, plaintext: Buffer.from(SECRET), associatedData }).ciphertext;

export async function decrypt({ party }: TestNode, ciphertext: Uint8Array, by = caller()) {
  const { plaintext } = await party.decrypt({ ciphertext, label, associatedData }, by);
  return Buffer.from(plaintext).toString();
}

export const inputOf = (ciphertext: Uint8Array) => ({
  header: parseCiphertext(ciphertext, associatedData)!.header,
});

/** Sends a request straight to a holder, as a modified requester could. */
export function ask(from: TestNode, to: TestNode, input: Input, change?: Partial<DecryptMessage>) {
  const { keyId, epoch, sid: link } = entryAt(to).key;
  const origin = { by: 'owner', remainingMs: 30_000 };
  const message = { type: 'decrypt', keyId, epoch, link, input, origin, ...change } as const;
  return decryptRpc.call(from.deps.direct, to.peerId, message);
}

export const eventsOf = ({ events }: TestNode, kind: string) =>
  events.filter((event) => event.kind === kind).map(({ data }) => data);

export const refusedBy = (rule: string): BzzzError =>
  expect.objectContaining({
    code: 'REFUSED_BY_POLICY',
    details: expect.objectContaining({ rule }),
  });

/** Runs `action` once, after the next call for a share has started and before it returns. */
export function whileOpeningShare({ deps: { keystore } }: TestNode, action: () => unknown): void {
  const share = keystore.share.bind(keystore);
  keystore.share = async (keyId) => {
    keystore.share = share;
    const stored = await share(keyId);
    await action();
    return stored;
  };
}
