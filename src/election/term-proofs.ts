/**
 * Fetches leader certificates from peers. A leader certificate is the set of signed votes that
 * elected the leader of a term. When a voter sends a much higher term, this node asks that voter
 * for the term's certificate. Without a certificate, the term is ignored (machine/terms.ts), until the
 * voter has insisted on it for ten seconds. A faulty voter can push an honest one far ahead in small
 * steps, and a voter never lowers its term, so it would otherwise never follow a leader again.
 * @module
 */
import type { PeerId, Term } from '../base/brands.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Direct, Env } from '../base/ports.ts';
import type { Chain } from '../roster/chain.ts';
import { LEADER_TOPICS, leaderWire } from './leader-wire.ts';
import { isAboveCeiling } from './machine/term-ceiling.ts';
import { type VerifiedCertificate, verifyLeaderCertificate } from './record/certificate.ts';

export interface CertificateSource {
  readonly direct: Pick<Direct, 'request'>;
  readonly chain: () => Chain;
}

const REQUEST_TIMEOUT_MS = 2_000;

/**
 * Requests the certificate of `term` from `peer`, and verifies it against the voters in the local
 * membership log.
 * @throws NOT_LEADER if the peer has no such certificate; BAD_MESSAGE if the certificate is
 * invalid; transport errors.
 */
export async function fetchCertificate(
  { direct, chain }: CertificateSource,
  peer: PeerId,
  term: Term,
): Promise<VerifiedCertificate & { readonly bytes: Uint8Array; readonly trigger?: string }> {
  const body = leaderWire.term.encode({ term });
  const response = await direct.request(peer, LEADER_TOPICS.certificate, body, REQUEST_TIMEOUT_MS);
  const { certificate: bytes, ...reason } = leaderWire.certificate.decode(response);
  if (bytes === null) {
    throw new BzzzError('NOT_LEADER', `${peer} has no leader certificate for term ${term}`);
  }
  const verified = verifyLeaderCertificate(bytes, chain());
  if (verified.term !== term) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${peer} sent a leader certificate for term ${verified.term}, expected term ${term}`,
    );
  }
  return { ...verified, bytes, ...reason };
}

export interface TermProofsDeps extends CertificateSource, Pick<Env, 'clock' | 'log'> {
  /** Returns this node's term. */
  readonly term: () => Term;
  readonly proven: (term: Term) => void;
}

/** Minimum interval between requests to the same voter. */
const RETRY_MS = 1_000;
/**
 * After this long without proof, a term is adopted, or its sender is listed in
 * {@link TermProofs.unproven}. Shorter delays are normal after a restart.
 */
const UNPROVEN_MS = 10_000;

interface Claim {
  readonly term: Term;
  readonly since: number;
  readonly at: number;
}

export class TermProofs {
  readonly #deps: TermProofsDeps;
  readonly #claims = new Map<PeerId, Claim>();

  constructor(deps: TermProofsDeps) {
    this.#deps = deps;
  }

  /** Returns the voters that keep sending a term that this node cannot adopt. */
  unproven(): readonly PeerId[] {
    const now = this.#deps.clock.now();
    return [...this.#claims]
      .filter(([, { since, at }]) => at - since > UNPROVEN_MS && now - at < UNPROVEN_MS)
      .map(([peer]) => peer);
  }

  /** Asks `peer` for proof that a leader was elected in `term`. */
  request(peer: PeerId, term: Term): void {
    const { chain, clock, log, proven } = this.#deps;
    const now = clock.now();
    const known = this.#claims.get(peer);
    if (known !== undefined && now - known.at < RETRY_MS) return;
    const continues = known !== undefined && now - known.at < UNPROVEN_MS;
    const since = continues ? known.since : now;
    this.#claims.set(peer, { term, at: now, since });
    const accept = (): void => {
      // The machine ignores such a term, so keep reporting its sender.
      if (!isAboveCeiling(term, chain().view.term, clock.wallMs())) this.#claims.delete(peer);
      proven(term);
    };
    // A lower term always needs proof, and so does one that a host with a slow clock would ignore.
    if (now - since > UNPROVEN_MS && term > this.#deps.term() && term < LIMITS.termCeiling) {
      accept();
      return;
    }
    fetchCertificate(this.#deps, peer, term).then(accept, (error: unknown) => {
      const { code, message } = toBzzzError(error);
      log.debug({ peer, term, code, message }, 'failed to verify the term reported by host');
    });
  }
}
