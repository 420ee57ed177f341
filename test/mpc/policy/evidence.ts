/** Builds users' signed requests and approvals, as their clients would. */
import {
  type Approval,
  requestHash,
  type Subject,
  signStatement,
} from '../../../src/access/statements.ts';
import { loginCaller } from '../../../src/access/types.ts';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { CLUSTER, loginKeyOf } from '../../access/support.ts';

export interface EvidenceOptions {
  readonly key: Pick<KeyInfo, 'name' | 'keyId' | 'suite' | 'groupKey'>;
  readonly subject: Subject;
  readonly via: PeerId;
  readonly user: string;
  readonly wallMs: number;
  readonly clusterId?: ClusterId;
  readonly expires?: number;
  /** Whose SSH key signs the request, if not the user's. */
  readonly signer?: string;
  readonly approvers?: readonly string[];
  /** Replaces fields of every approval. */
  readonly approval?: Partial<Approval>;
}

/** Returns the fields to add to a call of `Party`. */
export function evidenceFor(options: EvidenceOptions) {
  const { subject, via, user, wallMs, clusterId = CLUSTER, approvers = [] } = options;
  const { expires = wallMs + 60_000, signer = user } = options;
  const { name: key, keyId, suite, groupKey } = options.key;
  const body = { user, subject, via, nonce: new Uint8Array(16), expires };
  const approved = {
    request: requestHash(clusterId, body),
    key,
    keyId,
    suite,
    groupKey,
    ...options.approval,
  };
  const loginOf = (name: string) => loginKeyOf(name, wallMs, clusterId);
  return {
    requestedBy: loginCaller(user),
    evidence: {
      request: signStatement('request', body, loginOf(signer)),
      approvals: approvers.map((name) =>
        signStatement('approval', { user: name, ...approved }, loginOf(name)),
      ),
    },
  };
}
