/**
 * Test helpers for malicious DKG participants, which run the real state machine but alter its
 * outgoing messages.
 */
import type { PeerId } from '../../../../src/base/brands.ts';
import {
  openMessage,
  type Payloads,
  pack,
  type SignedKind,
  signMessage,
  unpack,
} from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import { CLUSTER, type Network, type Node } from './network.ts';

/** Decodes the signed message in a packet. */
export const openPacket = <K extends SignedKind>(node: Node, kind: K, packet: Uint8Array) =>
  openMessage(CLUSTER, node.deps.open, kind, unpack(packet).body);

/** Builds a packet that is signed by `node`. */
export const signPacket = <K extends SignedKind>(
  node: Node,
  kind: K,
  payload: Payloads[K],
): Uint8Array => pack(kind, signMessage(CLUSTER, node.deps.signer, kind, payload));

/**
 * Rewrites one node's messages of one kind. `to` is the receiver's 1-based position among the
 * nodes.
 */
export function alterMessages<K extends SignedKind>(
  net: Network,
  liar: Node,
  kind: K,
  change: (payload: Payloads[K], to: number) => Payloads[K] | undefined,
): void {
  liar.tamper = (to, packet) => {
    if (unpack(packet).kind !== kind) return [packet];
    const identifier = net.nodes.findIndex(({ peerId }) => peerId === to) + 1;
    const changed = change(openPacket(liar, kind, packet).payload, identifier);
    return changed === undefined ? [] : [signPacket(liar, kind, changed)];
  };
}

/**
 * Makes the liar send its statement only to `friend`, which then has the certificate, and a refusal
 * to everyone else. Returns those other nodes.
 */
export function attestToOneOnly(net: Network, liar: Node, friend: Node): readonly Node[] {
  const deaf = (to: PeerId, packet: Uint8Array): boolean =>
    to !== friend.peerId && ['statement', 'certificate'].includes(unpack(packet).kind);
  liar.tamper = (to, packet) => (deaf(to, packet) ? [] : [packet]);
  friend.tamper = (_to, packet) => (unpack(packet).kind === 'certificate' ? [] : [packet]);
  net.start().settle();
  const payload = { v: 1 as const, sid: net.signed.sid, reason: 'restarted' as const };
  const refused = net.nodes.filter((node) => node !== liar && node !== friend);
  for (const { peerId } of refused) {
    net.send(liar.peerId, peerId, signPacket(liar, 'refusal', { ...payload, complaint: null }));
  }
  net.settle();
  return refused;
}

/** After {@link attestToOneOnly}, delivers `friend`'s certificate to all other nodes. */
export function deliverCertificate(net: Network, friend: Node): void {
  friend.tamper = undefined;
  for (const { peerId } of net.nodes) {
    if (peerId === friend.peerId) continue;
    net.send(friend.peerId, peerId, pack('certificate', friend.disk.certificate!));
  }
  net.run();
}

/** Returns a copy with the last bit flipped. */
export const flipLastBit = (bytes: Uint8Array): Uint8Array =>
  bytes.with(bytes.length - 1, (bytes.at(-1) ?? 0) ^ 1);
