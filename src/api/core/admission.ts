/**
 * The first authorization step, which needs nothing from the request but its route. Pure.
 * @module
 */
import {
  allows,
  checkScope,
  type Grant,
  hasUserScope,
  loginOf,
  type Scope,
} from '../../auth/scope.ts';
import type { Operation } from './operation.ts';

/**
 * Returns the scope that admits the caller, or `users` if only `operation.users` does.
 * @param label names the request in the error.
 * @param address the query parameter, which only completes the error's hint.
 * @throws NO_TOKEN, UNAUTHORISED; BUSY on a forked host.
 */
export function admitCaller(
  operation: Operation,
  grant: Grant,
  label: string,
  address?: string,
): Scope | 'users' {
  const { scope, keyScope, users, whileForked } = operation;
  const login = loginOf(grant);
  if (login?.forked !== undefined) {
    if (scope === 'open' || whileForked) return scope;
    throw login.forked;
  }
  if (typeof grant !== 'string' && !allows(grant, scope)) {
    if (login && users && hasUserScope(login, users.with)) return 'users';
    if (keyScope && allows(grant, keyScope)) return keyScope;
  }
  checkScope(scope, grant, label, users?.with, address);
  return scope;
}
