/**
 * What the machine of a signing session gets from this host: its waits, its commitments, and how to
 * sign and verify.
 * @module
 */
import { openEnvelope } from '../../../base/envelope.ts';
import { slowestOfNearestMs } from '../../distance.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { suiteOf } from '../../suites/index.ts';
import type { SignContext } from './context.ts';
import { withHashTime } from './machine/timing.ts';
import type { SigningDeps, SigningStart } from './machine/types.ts';
import type { NoncePort } from './nonces/types.ts';

type Parts = Pick<SignContext, 'deps' | 'self' | 'clusterId' | 'latency' | 'nonces'>;

const SLOW_BYTES_PER_MS = 10_000;

/** Time of a pass over a message above 1 MiB, on a busy host, in ms. */
const passMs = ({ message }: SigningStart): number =>
  message instanceof Uint8Array ? 0 : message.length / SLOW_BYTES_PER_MS;

/** @param body what came with the proposal. */
export function machineDeps(host: Parts, body: ProposeBody, start: SigningStart): SigningDeps {
  const { key, share } = start;
  const { random, signer, suites } = host.deps;
  return {
    self: host.self,
    clusterId: host.clusterId,
    random,
    signer,
    open: openEnvelope,
    suite: suiteOf(key.suite, suites),
    timing: withHashTime(host.latency.timing(key.keyId, waitedLine(host, start)), passMs(start)),
    epochs: () => host.deps.keyring.epochsOf(key.keyId),
    // With policy `approve` a holder commits after its operator's approval, not ahead.
    ...(share === undefined || key.policy === 'approve'
      ? {}
      : { nonces: noncesOf(host.nonces.portFor(key), body) }),
  };
}

/** Draws commitments only of holders that have the message. */
function noncesOf(port: NoncePort, { pieces }: ProposeBody): NoncePort {
  if (pieces === undefined) return port;
  const { at } = pieces;
  return {
    draw: (usable) => port.draw(usable.filter((peer) => at.includes(peer))),
    take: (driver, seq) => port.take(driver, seq),
    lost: (holder) => port.lost(holder),
    slow: (holder) => port.slow(holder),
  };
}

/** The round trip to the farthest host that this one waits for: another signer, or the proposer. */
function waitedLine({ deps, self }: Parts, { key, signed: sealed }: SigningStart): number {
  const { direct, reach } = deps;
  const holders = key.parties.map(({ peerId }) => peerId);
  const connected = direct.connected().filter((peer) => holders.includes(peer));
  const signers = slowestOfNearestMs(connected, key.threshold - 1, reach.roundTrip);
  const { proposer } = sealed.proposal;
  return Math.max(signers, proposer === self ? 0 : (reach.roundTrip(proposer) ?? 0));
}
