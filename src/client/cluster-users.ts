/**
 * Finds out whether a cluster has users, which decides the guard that a new key must have.
 * @module
 */
import { toBzzzError } from '../base/errors.ts';
import type { HostClient } from './host-client.ts';

export type Cluster = Pick<HostClient, 'unchecked'> & { readonly login?: unknown };

/** The token of `bzzz agent --api` also acts as a user. */
export const isUser = async (cluster: Cluster): Promise<boolean> =>
  cluster.login !== undefined || (await cluster.unchecked('GET /v1/whoami')).user !== null;

export async function hasUsers(cluster: Cluster): Promise<boolean> {
  if (await isUser(cluster)) return true;
  try {
    return (await cluster.unchecked('GET /v1/access')).list !== null;
  } catch (thrown) {
    // Such a caller may not create keys either, and that refusal names the right route.
    if (toBzzzError(thrown).code === 'UNAUTHORISED') return true;
    throw thrown;
  }
}
