/** Malicious parties for tests: they run the real machine, and alter the messages that it sends. */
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

/** The signed message in a packet. */
export const openPacket = <K extends SignedKind>(node: Node, kind: K, packet: Uint8Array) =>
  openMessage(CLUSTER, node.deps.open, kind, unpack(packet).body);

/** A packet with a message that a node signs. */
export const signPacket = <K extends SignedKind>(
  node: Node,
  kind: K,
  payload: Payloads[K],
): Uint8Array => pack(kind, signMessage(CLUSTER, node.deps.signer, kind, payload));

/** Changes one kind of message of one node; `to` is the receiver's place among the nodes, from 1. */
export function alterMessages<K extends SignedKind>(
  net: Network,
  liar: Node,
  kind: K,
  change: (payload: Payloads[K], to: number) => Payloads[K] | undefined,
): void {
  liar.twist = (to, packet) => {
    if (unpack(packet).kind !== kind) return [packet];
    const place = net.nodes.findIndex(({ peerId }) => peerId === to) + 1;
    const changed = change(openPacket(liar, kind, packet).payload, place);
    return changed === undefined ? [] : [signPacket(liar, kind, changed)];
  };
}

/**
 * The liar sends its statement to `friend` alone, which then has the certificate, and a refusal to
 * all others. @returns the others.
 */
export function attestToOneOnly(net: Network, liar: Node, friend: Node): readonly Node[] {
  const deaf = (to: PeerId, packet: Uint8Array): boolean =>
    to !== friend.peerId && ['statement', 'certificate'].includes(unpack(packet).kind);
  liar.twist = (to, packet) => (deaf(to, packet) ? [] : [packet]);
  friend.twist = (_to, packet) => (unpack(packet).kind === 'certificate' ? [] : [packet]);
  net.start().settle();
  const payload = { v: 1 as const, sid: net.sealed.sid, reason: 'restarted' as const };
  const refused = net.nodes.filter((node) => node !== liar && node !== friend);
  for (const { peerId } of refused) {
    net.send(liar.peerId, peerId, signPacket(liar, 'refusal', { ...payload, complaint: null }));
  }
  net.settle();
  return refused;
}

/** Delivers the certificate that `friend` has after {@link attestToOneOnly} to all others. */
export function deliverCertificate(net: Network, friend: Node): void {
  friend.twist = undefined;
  for (const { peerId } of net.nodes) {
    if (peerId === friend.peerId) continue;
    net.send(friend.peerId, peerId, pack('certificate', friend.disk.certificate!));
  }
  net.run();
}

/** The same bytes with the last bit inverted. */
export const flipLastBit = (bytes: Uint8Array): Uint8Array =>
  bytes.with(bytes.length - 1, (bytes.at(-1) ?? 0) ^ 1);
