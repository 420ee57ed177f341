/** A cluster of party services with one ECDSA key, whose hosts can be made to cheat. */
import { createPublicKey, verify } from 'node:crypto';
import { decode } from '@ipld/dag-cbor';
import { expect } from 'vitest';
import type { PeerId } from '../../../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../../../src/base/bytes.ts';
import { encode } from '../../../../../src/base/codec.ts';
import { ecdsaSpki } from '../../../../../src/formats/ecdsa-public-key.ts';
import type { SignResponse } from '../../../../../src/mpc/api/responses.ts';
import {
  type MessageOf,
  type SigningMessage,
  signingDomain,
} from '../../../../../src/mpc/protocols/sign/machine/messages.ts';
import type { PartyServiceDeps } from '../../../../../src/mpc/service/kinds.ts';
import type { EcdsaSuiteName } from '../../../../../src/threshold/suite-names.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from '../../../service/cluster.ts';

export const KEY = 'wallet';

export const setupsOf = ({ party }: TestNode) => party.kinds.sign.context.otSetups;
export const keyAt = ({ deps }: TestNode) => deps.keyring.get(KEY).key;

/** Returns the id of the setup that `a` has with `b`, in hex. */
export function setupId(a: TestNode, b: TestNode): string | undefined {
  const id = setupsOf(a).idOf(b.peerId);
  return id && toHex(id);
}

/** Waits until every two of the hosts have the same setup. */
export const allSetUp = (nodes: readonly TestNode[]): Promise<void> =>
  until('the OT setups', () => {
    const pairs = nodes.flatMap((a) => nodes.filter((b) => b !== a).map((b) => [a, b] as const));
    for (const [a, b] of pairs) setupsOf(a).ensure(b.peerId);
    return pairs.every(([a, b]) => setupId(a, b) !== undefined && setupId(a, b) === setupId(b, a));
  });

let messages = 0;

/** Signs a new message, and verifies the signature with OpenSSL. */
export async function sign(
  { party }: TestNode,
  timeoutMs = 60_000,
  more: { share?: string; path?: string } = {},
): Promise<SignResponse> {
  const message = utf8Bytes(`message ${messages++}`);
  const response = await party.sign(
    { key: KEY, message, fresh: false, timeoutMs, ...more },
    forever(),
  );
  const spki = ecdsaSpki(response.suite as EcdsaSuiteName, Buffer.from(response.publicKey, 'hex'));
  const key = createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
  const signature = Buffer.from(response.signature, 'hex').subarray(0, 64);
  expect(verify('sha256', message, { key, dsaEncoding: 'ieee-p1363' }, signature)).toBe(true);
  return response;
}

export const flipLastBit = (bytes: Uint8Array): Uint8Array =>
  bytes.with(-1, (bytes.at(-1) ?? 0) ^ 1);

type Cheat = (message: SigningMessage) => SigningMessage;

/** Corrupts the last field of a round's message, which fails a check that names the sender. */
export const corruptRound =
  (round: 1 | 2): Cheat =>
  (message) =>
    message.kind === 'round' && message.round === round
      ? { ...message, data: Uint8Array.from(flipLastBit(message.data)) }
      : message;

export class EcdsaCluster {
  /** Each host's changes to its own signing messages, by host name. */
  readonly cheats = new Map<string, Cheat>();
  /** Every signing message that a host has signed. */
  readonly signed: { readonly by: PeerId; readonly message: SigningMessage }[] = [];
  /** Added to the monotonic clock of every host. */
  clockOffsetMs = 0;
  cluster = new TestCluster();

  /** The first `holders` of `hosts` hosts hold the key, and all may request signatures. */
  static async start(
    {
      hosts,
      holders,
      ...key
    }: { hosts: number; holders: number; threshold: number } & Record<string, unknown>,
    options: ClusterOptions = {},
  ): Promise<EcdsaCluster> {
    const made = new EcdsaCluster();
    const patchDeps = (name: string, deps: PartyServiceDeps) => made.#patch(name, deps);
    made.cluster = await TestCluster.start(hosts, { ...options, patchDeps });
    const requesters = made.cluster.nodes.map(({ peerId }) => peerId);
    const participants = requesters.slice(0, holders);
    const request = { name: KEY, suite: 'ecdsa-secp256k1', participants, requesters, ...key };
    await made.node(0).party.createKey(request, forever());
    await keyEverywhere(made.cluster);
    return made;
  }

  node(i: number): TestNode {
    return this.cluster.node(i);
  }

  messages<K extends SigningMessage['kind']>(kind: K, by?: TestNode): readonly MessageOf<K>[] {
    return this.signed
      .filter((one) => by === undefined || one.by === by.peerId)
      .flatMap(({ message }) => (message.kind === kind ? [message as MessageOf<K>] : []));
  }

  #patch(name: string, deps: PartyServiceDeps): PartyServiceDeps {
    const { clock, signer } = deps;
    const seal = (domain: string, payload: Uint8Array): Uint8Array => {
      if (domain !== signingDomain(clusterId)) return signer.seal(domain, payload);
      const honest = decode<SigningMessage>(payload);
      const message = this.cheats.get(name)?.(honest) ?? honest;
      this.signed.push({ by: signer.peerId, message });
      return signer.seal(domain, encode(message));
    };
    const now = () => (clock.now() + this.clockOffsetMs) as ReturnType<typeof clock.now>;
    return { ...deps, signer: { ...signer, seal }, clock: { ...clock, now } };
  }
}
