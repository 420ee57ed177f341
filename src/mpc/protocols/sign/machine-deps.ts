/**
 * Gives a signing session's state machine its suite, its timeouts, and its nonces or OT setups.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { signingSuiteOf } from '../../../threshold/suites/index.ts';
import { slowestOfNearestMs } from '../../distance.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeyInfo } from '../../types.ts';
import type { SignContext } from './context.ts';
import { withEcdsaRounds, withHashTime, withItems } from './machine/timing.ts';
import type { SigningDeps, SigningStart } from './machine/types.ts';
import type { NoncePort } from './nonces/types.ts';

const SLOW_BYTES_PER_MS = 10_000;

/** A pessimistic estimate of the time needed to hash a large message once. */
const passMs = ({ items: [first] }: SigningStart): number =>
  first === undefined || first.message instanceof Uint8Array
    ? 0
    : first.message.length / SLOW_BYTES_PER_MS;

export function machineDeps(
  context: SignContext,
  body: ProposeBody,
  start: SigningStart,
): SigningDeps {
  const { key, share } = start;
  const { random, signer, suites } = context.deps;
  const suite = signingSuiteOf(key.suite, suites);
  const roundTripMs = expectedRoundTripMs(context, key, start.signed.proposal.proposer);
  const timing = context.latency.timing(key.keyId, roundTripMs);
  const common = {
    self: context.self,
    clusterId: context.clusterId,
    random,
    signer,
    open: openEnvelope,
    suite,
    epochs: () => context.deps.keyring.holdersOf(key.keyId),
    now: () => context.deps.clock.now(),
  };
  if (suite.use === 'ecdsa') {
    const { otSetups } = context;
    return {
      ...common,
      ot: otSetups.portFor(key),
      // Follows the load, which changes during a session.
      get timing() {
        return withEcdsaRounds(timing, key.threshold, roundTripMs, {
          runningAttempts: otSetups.runningAttempts,
          medianMs: context.latency.recentMedianMs(key.keyId),
        });
      },
    };
  }
  return {
    ...common,
    timing: withItems(withHashTime(timing, passMs(start)), start.items.length, key.threshold),
    ...(share && { nonces: noncesOf(context, start, body) }),
  };
}

/**
 * Restricts the nonce commitments that were collected in advance to those of holders that have the
 * message, if it is large.
 */
function noncesOf(
  { nonces }: SignContext,
  { key }: SigningStart,
  { pieces }: ProposeBody,
): NoncePort {
  const port = nonces.portFor(key);
  const isAble = (peer: PeerId): boolean => pieces?.at.includes(peer) ?? true;
  return {
    draw: (usable, count) => port.draw(usable.filter(isAble), count),
    take: (coordinator, seq) => port.take(coordinator, seq),
    lost: (holder) => port.lost(holder),
    slow: (holder) => port.slow(holder),
  };
}

/**
 * The round-trip time to the farthest host that this host waits for: a cosigner or the proposer.
 */
export function expectedRoundTripMs(
  { deps, self }: SignContext,
  key: KeyInfo,
  proposer: PeerId,
): number {
  const { direct, reach } = deps;
  const holders = key.parties.map(({ peerId }) => peerId);
  const connected = direct.connected().filter((peer) => holders.includes(peer));
  const signers = slowestOfNearestMs(connected, key.threshold - 1, reach.roundTrip);
  return Math.max(signers, proposer === self ? 0 : (reach.roundTrip(proposer) ?? 0));
}
