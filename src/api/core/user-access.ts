/**
 * The checks for users who may read only some keys or addresses. An operation that names none of
 * them in `users` refuses those users.
 * @module
 */

import { ownsPrefix } from '../../access/permissions.ts';
import { loginNameOf } from '../../access/types.ts';
import {
  allows,
  checkPath,
  coversPath,
  type Grant,
  isHiddenLookalike,
  isLookalike,
  limitedReader,
  loginOf,
  maySeeKey,
  userLacks,
} from '../../auth/scope.ts';
import type { KeyId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { ResultResponse } from '../../mpc/api/responses.ts';
import { addressOf } from '../../node/records/content.ts';
import { findResult, noResult } from '../../node/records/results.ts';
import { type Address, series } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { asResultAddress } from '../../ucxl/result-address.ts';
import type { NodeContext } from './context.ts';
import type { Call } from './operation.ts';

/** Every permission for the key in the route's path includes using its public half. */
export const NAMED_KEY = {
  with: 'key',
  checksAll: true,
  check({ node }: NodeContext, { grant, params }: Call): void {
    const name = params.name ?? params.key ?? '';
    const login = limitedReader(grant);
    if (login === undefined && loginOf(grant)?.owns === undefined) return;
    const key = node.party.findKey(name);
    const { keyId, owner } = key;
    if (name === keyId ? isHiddenLookalike(grant, key) : isLookalike(grant, key)) {
      throw new BzzzError('UNAUTHORISED', `key ${name} was not created under your prefix`, {
        why: 'its name has the prefix, but a host or another user may control it',
        hint: `use another name; an administrator can inspect the key with \`bzzz key show ${keyId}\``,
      });
    }
    // The grant knows only complete keys, and an owner may also see a pending one.
    if (login && !maySeeKey(grant, keyId) && !ownsPrefix(login.user, owner?.prefix))
      throw userLacks(login, `reading key ${name}`, 'read');
  },
} as const;

/** @throws UNAUTHORISED unless the caller may read the file at this address; INVALID_ADDRESS. */
export async function checkReadable(
  { node }: NodeContext,
  grant: Grant,
  text: string,
): Promise<void> {
  const login = limitedReader(grant);
  if (login === undefined) return;
  const { resolver, versions } = node.records;
  const full = addressOf(text, node.roster.view.clusterName);
  const address = resolver.expand(parseConcrete(full));
  const { temporal } = address;
  // The cluster's own records include signatures, some of which are bearer tokens.
  if (!resolver.hasVersions({ ...address, temporal: { form: 'latest' } }))
    throw userLacks(login, `reading the record ${series(address)}`, 'read');
  const byHash = () => userLacks(login, 'reading content by its hash', 'read');
  if (full !== text) throw byHash();
  checkPath(login, 'read', address);
  // The resolver finds a hash under any address, so the file must really have had this content.
  if (temporal.form === 'pin' && !(await versions.withContent(series(address), temporal.cid)))
    throw byHash();
}

/** For operations that read the one file in the query parameter `address`. */
export const NAMED_FILE = {
  with: 'path',
  check: (
    context: NodeContext,
    { grant, query }: Call<{ readonly address?: string | undefined }>,
  ) => checkReadable(context, grant, query.address ?? ''),
} as const;

/** Returns the filter for listings of files, or undefined if the caller may see all. */
export function fileFilter(grant: Grant): ((address: Address) => boolean) | undefined {
  const login = limitedReader(grant);
  return login && ((address) => coversPath(login, 'read', address));
}

/** Returns the `by` of a caller's writes: a user's name, or `token NAME`. A local caller has none. */
export const writtenBy = (caller: string): string | undefined =>
  caller.startsWith('token ') ? caller : loginNameOf(caller);

/** Like {@link fileFilter}, for the error of a write. A writer may be allowed to read nothing. */
export const writerFilter = (grant: Grant): ((address: Address) => boolean) | undefined =>
  typeof grant === 'string' || allows(grant, 'read')
    ? undefined
    : (fileFilter(grant) ?? (() => false));

/**
 * An address follows from its message, so a user with `allow` rules could otherwise fetch another
 * user's signature of a message that those rules forbid.
 * @throws UNAUTHORISED unless the caller may read everything, or sign anything with the result's key.
 */
export function checkResultKey(grant: Grant, { address, keyId }: ResultResponse): void {
  const login = limitedReader(grant);
  if (login === undefined || typeof grant === 'string' || login.owns?.(keyId as KeyId)) return;
  const maySignAnything = grant.may.some(
    (one) =>
      one.scope === 'sign' && one.key === keyId && login.user.may.includes(`sign:${one.name}`),
  );
  if (!maySignAnything) throw userLacks(login, `reading the record ${address}`, 'read');
}

/** Like {@link NAMED_FILE}, but a user who may sign with a key may also read its results. */
export const NAMED_RECORD = {
  with: 'any',
  async check(
    context: NodeContext,
    { grant, query: { address = '' } }: Call<{ readonly address?: string | undefined }>,
  ): Promise<void> {
    const isSigner = typeof grant !== 'string' && limitedReader(grant) && allows(grant, 'sign');
    const target = isSigner && address.startsWith('ucxl://') && asResultAddress(address);
    if (!target) return checkReadable(context, grant, address);
    const found = await findResult(context.node.records, context.node.party.results, target);
    if (found === undefined) throw noResult(target);
    checkResultKey(grant, found);
  },
} as const;
