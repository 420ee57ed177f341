/** Managed CAs whose private key is local, so that tests can sign without a cluster. */

import { ECDH, generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto';
import type { KeyId, PeerId, SessionId } from '../../src/base/brands.ts';
import { sha256, toHex } from '../../src/base/bytes.ts';
import { DAY_MS, type ManagedKey } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { x509Format } from '../../src/ca/x509/format.ts';
import { commonName, EMPTY_NAME, hostAltName } from '../../src/ca/x509/names.ts';
import { newSerial } from '../../src/ca/x509/serial.ts';
import { leafMessage, rootMessage } from '../../src/ca/x509/templates.ts';
import { der, TAG } from '../../src/formats/der.ts';
import { EXTENSION } from '../../src/formats/x509-ids.ts';
import { encodeSigned } from '../../src/formats/x509-key.ts';
import { encodeRequest } from '../../src/formats/x509-request.ts';
import type { CaConfig, X509CaConfig } from '../../src/mpc/types.ts';

type Suite = 'ed25519' | 'ecdsa-p256';

export interface TestKey {
  readonly suite: Suite;
  readonly privateKey: KeyObject;
  /** The SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
  readonly groupKey: Uint8Array;
  /** Returns a raw signature, as threshold signing does. */
  sign(message: Uint8Array): Uint8Array;
  /** Returns a complete X.509 certificate, list or request. */
  signed(message: Uint8Array): Uint8Array;
}

export function testKey(suite: Suite = 'ecdsa-p256'): TestKey {
  const isEd = suite === 'ed25519';
  const pair = isEd
    ? generateKeyPairSync('ed25519')
    : generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const info = pair.publicKey.export({ type: 'spki', format: 'der' });
  const point = isEd
    ? info.subarray(-32)
    : (ECDH.convertKey(
        info.subarray(-65),
        'prime256v1',
        undefined,
        undefined,
        'compressed',
      ) as Buffer);
  const options = { key: pair.privateKey, dsaEncoding: 'ieee-p1363' } as const;
  const raw = (message: Uint8Array) =>
    new Uint8Array(sign(isEd ? null : 'sha256', message, options));
  return {
    suite,
    privateKey: pair.privateKey,
    publicKey: new Uint8Array(info),
    groupKey: new Uint8Array(point),
    sign: raw,
    signed: (message) => encodeSigned({ suite }, message, raw(message)),
  };
}

type Overrides = Partial<Omit<ManagedKey, 'ca' | 'suite'>> & { readonly suite?: Suite };

/** A 2-of-3 key with any CA configuration. */
function testManagedKey<Config extends CaConfig>(
  ca: Config,
  overrides: Overrides = {},
): TestKey & { readonly key: ManagedKey<Config> } {
  const local = testKey(overrides.suite);
  const { suite, groupKey } = local;
  const peer = (index: number) => `12D3KooW${String(index).repeat(44)}` as PeerId;
  const key = {
    keyId: toHex(sha256(groupKey)) as KeyId,
    name: 'tls',
    suite,
    groupKey,
    threshold: 2,
    parties: [1, 2, 3].map((index) => ({
      peerId: peer(index),
      index,
      role: 'persistent' as const,
    })),
    commitments: [groupKey],
    verifyingShares: [],
    purpose: '',
    requesters: [1, 2, 3].map(peer),
    policy: 'auto',
    epoch: 0,
    sid: '0'.repeat(64) as SessionId,
    creator: peer(1),
    isRetired: false,
    isAdopted: false,
    longestLifetimeMs: 90 * DAY_MS,
    ca,
    ...overrides,
  } as ManagedKey<Config>;
  return { ...local, key };
}

/** An X.509 CA. It has a URL only if `config` does. */
export function testCa(config: Partial<X509CaConfig> = {}, overrides: Overrides = {}) {
  const ca = testManagedKey<X509CaConfig>(
    { kind: 'x509', subject: commonName('Lab CA'), ...config },
    overrides,
  );
  const { publicKey } = testKey();
  return {
    ...ca,
    format: x509Format(ca.key),
    /** Returns a signed root certificate. */
    root: (wallMs = Date.now(), days = 3_650) =>
      ca.signed(rootMessage(ca.key, validityFrom(wallMs, days * DAY_MS))),
    /** Returns the unsigned message of a server certificate, valid for a week from now. */
    leaf: (name = 'wiki.lab', fields: Partial<Parameters<typeof leafMessage>[1]> = {}) =>
      leafMessage(ca.key, {
        ...validityFrom(Date.now(), 7 * DAY_MS),
        serial: newSerial({ bytes: randomBytes }),
        subject: commonName(name),
        publicKey,
        names: [hostAltName(name)],
        purposes: ['server'],
        ...fields,
      }),
  };
}

/** Returns a certificate signing request in DER. */
export function testCsr(
  names: readonly string[],
  key = testKey(),
  subject = EMPTY_NAME,
): Uint8Array {
  const value = der(TAG.sequence, ...names.map(hostAltName));
  const extensions =
    names.length > 0 ? [{ id: EXTENSION.subjectAltName, critical: false, value }] : [];
  return key.signed(encodeRequest({ subject, publicKey: key.publicKey, extensions }));
}
