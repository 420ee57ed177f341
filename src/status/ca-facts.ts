/**
 * Reads the state of the managed CAs from a running node, and has `ca/health.ts` assess it.
 * @module
 */
import { memoizeLast, memoizeWeak } from '../base/memoize.ts';
import { type CaProblem, caProblems, overdueCertificates } from '../ca/health.ts';
import type { CaState } from '../ca/state/ca-state.ts';
import { type Chain, type Entry, MINUTE_MS } from '../ca/types.ts';
import { hasInvalidSubtree } from '../ca/x509/name-constraints.ts';
import { readSignedCertificate } from '../ca/x509/pem.ts';
import { isHolder } from '../mpc/keys/key-entry.ts';
import type { Node } from '../node/node.ts';

const cacheOf = memoizeWeak((_state: CaState) => memoizeLast<readonly Entry[]>());

/** The webhook asks every two seconds, so an unchanged inventory is scanned only once a minute. */
function overdueIn(state: CaState, wallMs: number): readonly Entry[] {
  const { key, inventory, lists } = state;
  if (key.ca.kind !== 'x509') return [];
  return cacheOf(state)([inventory.usage.bytes, lists.state, Math.floor(wallMs / MINUTE_MS)], () =>
    overdueCertificates(inventory.entries(), lists.state.entries, wallMs),
  );
}

const hasInvalidConstraints = memoizeWeak(({ certificates }: Chain): boolean =>
  certificates.flatMap((one) => readSignedCertificate(one) ?? []).some(hasInvalidSubtree),
);

export function caProblemsOf(node: Node): readonly CaProblem[] {
  const wallMs = node.deps.clock.wallMs();
  return node.authorities.list().flatMap(({ state, renewalError }) => {
    const facts = {
      key: state.key,
      chainUntil: state.chain?.until,
      hasInvalidConstraints: state.chain !== undefined && hasInvalidConstraints(state.chain),
      list: state.lists.state.newest,
      inventoryFraction: state.inventory.usage.fraction,
      revocationQuotaFraction: state.revocationTotals.fraction,
      overdue: overdueIn(state, wallMs),
      pacedAt: state.inventory.pacedAt,
      isWaitingHolder: state.isWaiting && isHolder(state.key, node.roster.self),
      renewalError,
      listenerProblem: node.listenerCertificates.problemOf(state.key.keyId),
    };
    return caProblems(facts, wallMs);
  });
}
