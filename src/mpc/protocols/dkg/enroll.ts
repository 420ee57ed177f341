/**
 * The joining side of an enrollment (`bzzz session join TOKEN`). When peer discovery fails, a host
 * that wants to create a key (the proposer) prints a token with its addresses. Another member uses
 * the token to dial the proposer and offer itself as a participant.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { JoinEnrollmentResponse } from '../../api/responses.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import type { Services } from '../../runtime/services.ts';
import { throwIfAborted } from '../../runtime/wait.ts';
import { TOPICS, wire } from '../../runtime/wire.ts';
import { openEnrollmentToken } from './enrollment-token.ts';

/** Timeout for connecting to the proposer. A running host responds much sooner. */
const CONNECT_MS = 15_000;

/**
 * Enrolls this host and returns without waiting for the key, which is created once enough members
 * have enrolled.
 * @throws the errors of `openEnrollmentToken`; NOT_A_MEMBER if a non-member signed the token;
 * CONFLICT for this host's own token; SESSION_EXPIRED if the enrollment has ended;
 * UNSUPPORTED_SUITE, PEER_UNREACHABLE, INTERRUPTED; the proposer's refusal.
 */
export async function enroll(
  text: string,
  signal: AbortSignal,
  { deps, clusterId, self }: Pick<Services, 'deps' | 'clusterId' | 'self'>,
): Promise<JoinEnrollmentResponse> {
  const token = openEnrollmentToken(text, clusterId);
  const { name, threshold, proposer } = token;
  if (proposer === self) {
    throw new BzzzError('CONFLICT', 'the join token was issued by this host', {
      hint: 'run the command on the other hosts that should hold a share',
    });
  }
  if (deps.roster().statusOf(proposer) !== 'member') {
    throw new BzzzError(
      'NOT_A_MEMBER',
      `the join token is signed by ${proposer}, which is not a member of the cluster`,
      {
        hint: 'use a token issued by a host listed in `bzzz roster`',
      },
    );
  }
  const suite = suiteOf(token.suite, deps.suites).name;
  deps.reach.addAddresses(proposer, token.addresses);
  await connected(proposer, Math.min(CONNECT_MS, token.ttlMs), signal, deps);
  const response = await deps.direct.request(proposer, TOPICS.join, wire.join(token.jti));
  const { need, have } = wire.readJoinResponse(response);
  deps.log.info({ name, proposer, need, have }, 'joined key generation');
  return { name, suite, threshold, proposer, need, have };
}

/**
 * Resolves when the peer is connected.
 * @throws PEER_UNREACHABLE after `ms`; INTERRUPTED.
 */
function connected(
  peer: PeerId,
  ms: number,
  signal: AbortSignal,
  { direct, clock }: Pick<PartyDeps, 'direct' | 'clock'>,
): Promise<void> {
  throwIfAborted(signal);
  if (direct.connected().includes(peer)) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const done = (error?: BzzzError): void => {
      stopWatch();
      stopClock();
      signal.removeEventListener('abort', gone);
      if (error === undefined) resolve();
      else reject(error);
    };
    const gone = (): void => done(new BzzzError('INTERRUPTED', 'the request was canceled'));
    const stopWatch = direct.onPeer((other, session) => {
      if (session && other === peer) done();
    });
    const stopClock = clock.after(ms, () =>
      done(
        new BzzzError('PEER_UNREACHABLE', `failed to connect to ${peer} within ${ms} ms`, {
          why: 'none of the addresses in the join token responded',
          hint: 'check the network and firewalls between the two hosts, then try again',
        }),
      ),
    );
    signal.addEventListener('abort', gone, { once: true });
  });
}
