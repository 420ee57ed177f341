/**
 * Makes, lists and revokes tokens for operators, and checks those of requests.
 * @module
 */

import type { AccessPoint } from '../auth/listener/access-point.ts';
import { type PermissionDeps, readPermissions } from '../auth/permissions.ts';
import { permissionText } from '../auth/scope.ts';
import type { TokenBook, TokenFacts } from '../auth/token-book.ts';
import { BzzzError } from '../base/errors.ts';
import { formatToken } from '../base/token-text.ts';
import type { TokenServices } from '../node/schemas/services.ts';
import type { TokenDocument, TokenRequest } from '../node/schemas/token-schemas.ts';

export interface TokensDeps extends PermissionDeps {
  readonly book: TokenBook;
  /** Throws while there is none. */
  readonly accessPoint: () => AccessPoint;
}

/** The calls of the control API that are about tokens. */
export function tokenServices({ book, accessPoint, ...deps }: TokensDeps): TokenServices {
  return {
    certificate: () => {
      const { pin, authority, endpoints } = accessPoint();
      return { certificate: authority, pin, endpoints };
    },
    async create(request) {
      const found = accessPoint();
      const may = readPermissions(request.may, deps);
      const { name } = request;
      const made = await book.create({ ...request, may, name: name ?? freeName(book, request) });
      const facts = book.list().find(({ id }) => id === made.id);
      if (facts === undefined) throw new BzzzError('CONFLICT', 'the token was revoked meanwhile');
      return { ...documentOf(facts), token: formatToken({ ...made, ...found }) };
    },
    list: () => book.list().map(documentOf),
    revoke: async (what) => documentOf(await book.revoke(what)),
    check: (bearer, queuedBy) => book.check(bearer, queuedBy),
  };
}

/** After the first thing that it allows: `read`, `sign-release`, `read-2`. */
function freeName(book: TokenBook, { may }: TokenRequest): string {
  const taken = new Set(book.list().map(({ name }) => name));
  const first = (may[0] ?? 'token').replaceAll(/[^A-Za-z0-9._-]+/g, '-').slice(0, 32);
  let name = first;
  for (let n = 2; taken.has(name); n++) name = `${first}-${n}`;
  return name;
}

const iso = (ms: number): string => new Date(ms).toISOString();

const documentOf = (facts: TokenFacts): TokenDocument => ({
  id: facts.id,
  name: facts.name,
  may: facts.may.map(permissionText),
  createdAt: iso(facts.createdMs),
  expiresAt: iso(facts.expiresMs),
  usedAt: facts.usedMs === null ? null : iso(facts.usedMs),
});
