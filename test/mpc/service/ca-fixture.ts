/** Test fixture: the hosts of users-fixture.ts, each with a stand-in for its CA state. */
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import type { AuthorityPort, AuthorityRequest, Basis } from '../../../src/mpc/policy/authority.ts';
import { encodeName } from '../../support/x509-bytes.ts';
import type { ClusterOptions, TestNode } from './cluster.ts';
import { start as startHosts } from './users-fixture.ts';

export const ca = {
  kind: 'x509',
  subject: toHex(encodeName([['CN', 'Lab CA']])),
  url: 'https://ca.lab:4750',
} as const;
export const MANUAL_RULE = 'x509:dns=wiki.lab,max=1d,purpose=server';
export const ACME_RULE = 'x509:dns=*.lab,max=7d,acme=any';

export const claimOf = (basis: Basis): Uint8Array => utf8Bytes(JSON.stringify(basis));

type Step = 'review' | 'record' | 'signed';

/** Grants whichever basis is claimed. */
class FakeAuthority implements AuthorityPort {
  /** The steps that have succeeded. */
  readonly steps: Step[] = [];
  readonly before: Partial<Record<Step, () => Promise<unknown>>> = {};
  hasCapacity = (): boolean => true;

  async review({ claim = claimOf({ kind: 'manual' }) }: AuthorityRequest) {
    await this.#step('review');
    return {
      basis: JSON.parse(Buffer.from(claim).toString()) as Basis,
      record: () => this.#step('record'),
      signed: () => this.#step('signed'),
    };
  }

  async #step(step: Step): Promise<void> {
    await this.before[step]?.();
    this.steps.push(step);
  }
}

export const authorityOf = ({ deps }: TestNode) => deps.authority as FakeAuthority;

export const start = (rules: object = {}, guard?: { approvals: number }, setup?: ClusterOptions) =>
  startHosts(
    guard,
    { ca, allow: [MANUAL_RULE], ...rules },
    { patchDeps: (_, deps) => ({ ...deps, authority: new FakeAuthority() }), ...setup },
  );
