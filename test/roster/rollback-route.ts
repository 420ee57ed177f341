/** Calls the API's roster history operations on a chain, without a daemon. */
import { rosterHistoryRoutes } from '../../src/api/operations/roster-history.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { MemberNames, type MemberNamesDeps } from '../../src/net/members/names.ts';
import type { Chain } from '../../src/roster/chain.ts';
import type { RollbackBody, RollbackResponse, RosterEntryView } from '../../src/schemas/schemas.ts';

/** The host knows no announced names, as after many membership changes. */
function contextOf(chain: Chain, self: PeerId): never {
  const names = new MemberNames({ self, roster: () => chain.view } as MemberNamesDeps);
  return { node: { roster: { chain, self, view: chain.view }, network: { names } } } as never;
}

export async function dryRun(
  chain: Chain,
  self: PeerId,
  request: Omit<RollbackBody, 'confirm' | 'dryRun'>,
): Promise<RollbackResponse> {
  const body = { ...request, confirm: chain.view.clusterName, dryRun: true };
  const { operation } = rosterHistoryRoutes['POST /v1/roster/rollback'];
  return operation.run(contextOf(chain, self), { body } as never);
}

export async function historyOf(chain: Chain): Promise<readonly RosterEntryView[]> {
  const { operation } = rosterHistoryRoutes['GET /v1/roster/history'];
  return operation.run(contextOf(chain, chain.view.founder), { query: {} } as never);
}
