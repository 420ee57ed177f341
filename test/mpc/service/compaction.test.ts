/** Tests what hosts accept from a compacted key certificate. long-history.test.ts tests its size. */
import { deflateRawSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { fromHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { signConfirmation } from '../../../src/mpc/certificate/confirmation.ts';
import { decodeChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { decodeParts, encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { withoutForeignRecovery } from '../../../src/mpc/certificate/foreign-recovery.ts';
import {
  configHashAfter,
  currentLink,
  reopenHistory,
} from '../../../src/mpc/certificate/history.ts';
import { type KeyEntry, Keyring } from '../../../src/mpc/keys/keyring.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { clusterId, forever, type TestNode } from './cluster.ts';
import { consented, converged, entryAt, idsOf, KeyFixture, key } from './key-fixture.ts';

/** About 1 KiB of rules, which every change repeats. */
const allow = parseRules([
  'raw',
  ...[1, 2, 3, 4, 5, 6, 7].map((i) => `ssh-login:user=${`${i}`.repeat(100)}`),
]);

let fixture: KeyFixture;
let a: TestNode, b: TestNode, c: TestNode, d: TestNode, e: TestNode;
let initial: KeyEntry;
let earlySignature: unknown;
let firstReshare: ReturnType<typeof currentLink>;

const signAgain = async ({ party }: TestNode) =>
  (await party.sign({ key, message: utf8Bytes('early'), fresh: false }, forever())).signature;

async function reshare(...holders: TestNode[]): Promise<void> {
  const request = { key, participants: idsOf(holders), timeoutMs: 60_000 };
  const { epoch } = await a.party.changeKey(request, forever());
  await converged(holders, epoch);
}

beforeAll(async () => {
  fixture = await KeyFixture.start(5);
  [a, b, c, d, e] = fixture.nodes;
  initial = entryAt(a);
  await reshare(a, e);
  firstReshare = currentLink(entryAt(a).state);
  earlySignature = await signAgain(a);
  await reshare(a, b, c);
  for (const second of [b, d, b, d, b]) await reshare(a, second);
  while (entryAt(a).certificate.length < 123_000) {
    const { key: info, changeCount } = entryAt(a);
    await a.deps.keyring.addChange(
      info.keyId,
      consented(info, changeCount, { ...info, allow }, [a, b]),
    );
  }
  await converged([a, b]);
  for (const second of [d, b, d]) await reshare(a, second);
}, 300_000);
afterAll(() => fixture.cluster.stop());

/** The keyring of a holder that has been offline since the key was created, a year ago. */
async function returning(kv = memoryKeyValue()) {
  const wallMs = () => Date.now() + 365 * 86_400_000;
  const ring = await Keyring.open({
    ...c.deps,
    kv,
    self: c.peerId,
    clusterId,
    wallMs,
  });
  await ring.add(initial.certificate);
  return ring;
}

const changeAt = (index: number) => entryAt(a).state.changes[index]!;

function withFirstChange(fields: object): Uint8Array {
  const { links, changes } = entryAt(a).state;
  return encodeParts({ links, changes: changes.with(0, { ...changeAt(0), ...fields }) });
}

it('drops old links, and can still be verified on its own', () => {
  const { certificate, state, key: info } = entryAt(a);
  expect(entryAt(a).earlierEpochs.map(({ epoch }) => epoch)).not.toContain(1);
  expect(certificate.length).toBeLessThan(40_000);
  expect(verifyCertificate(certificate, clusterId).keyInfo).toEqual(info);
  const outdated = encodeParts({ ...state, links: state.links.slice(0, -1) });
  expect(() => verifyCertificate(outdated, clusterId)).toThrow(/without a reshare/);
});

it('lets a holder catch up from the certificate alone', async () => {
  const { entry } = await (await returning()).add(entryAt(a).certificate);
  expect(entry.key).toEqual(entryAt(a).key);
});

const confirmedBy = (...nodes: TestNode[]) => {
  const hash = configHashAfter(decodeChange(changeAt(0).body));
  const sign = ({ signer }: TestNode) =>
    signConfirmation(initial.key.keyId, hash, clusterId, signer);
  return { confirmations: nodes.map((node) => sign(node).envelope) };
};

it.each([
  ['too few consents', () => ({ consents: changeAt(0).consents.slice(1) })],
  ['too few confirmations', () => confirmedBy(a)],
  ['a repeated confirmation', () => confirmedBy(a, a)],
  ['confirmations by the new holders', () => confirmedBy(a, e)],
  ['the confirmations of another change', () => ({ confirmations: changeAt(3).confirmations })],
])('is ignored if an old change of holders has %s', async (_, edit) => {
  const forged = withFirstChange(edit());
  const ring = await returning();
  expect((await ring.add(forged)).entry.changeCount).toBe(0);
  expect(() => verifyCertificate(forged, clusterId)).toThrow(/invalid key certificate/);
  expect((await ring.add(withFirstChange(confirmedBy(a, b)))).added).toBe(true);
});

it('does not hide a recovery that ran without the holder that it names', async () => {
  const { body } = consented(initial.key, 0, initial.key, []);
  const consents = [a, c].map(
    ({ signer }) => signConsent(decodeChange(body).id, 1, clusterId, signer, 1).envelope,
  );
  const { links, changes } = entryAt(a).state;
  const evidence = { links: links.slice(1), changes: [{ body, consents }, ...changes.slice(1)] };
  const deps = { clusterId, self: c.peerId, hasJoined: async () => false };
  expect((await withoutForeignRecovery(initial.state, evidence, true, deps)).changes).toEqual([]);
});

it('keeps the link of an unconfirmed reshare, and is invalid without it', async () => {
  const { links, changes } = entryAt(a).state;
  const { confirmations: _, ...unconfirmed } = changeAt(0);
  const bare = { links, changes: changes.with(0, unconfirmed) };
  expect(() => verifyCertificate(encodeParts(bare), clusterId)).toThrow(/without a reshare/);
  const proven = encodeParts({ ...bare, links: links.toSpliced(1, 0, firstReshare) });
  const { entry } = await (await returning()).add(proven);
  expect((await (await returning()).add(entry.certificate)).entry.key).toEqual(entryAt(a).key);
});

it('loses forged confirmations when it is read from a snapshot', () => {
  const forged = withFirstChange(confirmedBy(a, e));
  const { changes } = reopenHistory(forged, entryAt(a).state.config, { clusterId });
  expect(changes.slice(0, 2).map((one) => one.confirmations?.length)).toEqual([undefined, 2]);
});

it('still returns a signature by holders whose link is gone', async () => {
  fixture.cluster.records.byAddress.clear();
  await fixture.restart(a);
  expect(await signAgain(d)).toEqual(earlySignature);
});

// Not a wire sample, because the output of DEFLATE depends on the implementation.
it('has a stable format', () => {
  const hex =
    'a2617604686465666c6174656458395b9c58c69c9a9399975ddce8c8989e9c9198979e5adcb83825293fa5d2912923393faf3835af0428c99c0b64a76516e526966402051b1d5900';
  const [link, body, consent, confirmation] = [1, 2, 3, 4].map((byte) => Uint8Array.of(byte));
  expect(decodeParts(fromHex(hex)!)).toMatchObject({
    links: [link],
    changes: [{ body, consents: [consent], confirmations: [confirmation] }],
  });
});

it('is refused if it expands beyond its limits', () => {
  const decoding = (expanded: Uint8Array) => () =>
    decodeParts(encode({ v: 4, deflated: new Uint8Array(deflateRawSync(expanded)) }));
  expect(decoding(new Uint8Array(600_000))).toThrow(/cannot decompress/);
  const links = Array(100).fill(initial.linkBytes);
  expect(decoding(encode({ v: 3, links, changes: [] }))).toThrow(/links are too large/);
});

it('is sent to a peer', async () => {
  const response = await e.deps.direct.request(
    d.peerId,
    TOPICS.certificates,
    wire.certsRequest([], { after: null, upTo: null }),
  );
  expect(wire.readCertsResponse(response).certificates).toHaveLength(1);
});
