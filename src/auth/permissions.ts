/**
 * Parses the scopes of a token as an operator types them: `read`, `sign:release`,
 * `write:handbook/`, `write:ucxl://shared:notes@lab:any/**`.
 * @module
 */

import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Address } from '../ucxl/address.ts';
import { hasLiteralStar, isPlainPath, patternOfGlob } from '../ucxl/file-paths.ts';
import { parseSearchPattern } from '../ucxl/versions/queries/search.ts';
import type { Permission } from './scope.ts';

export interface PermissionDeps {
  /**
   * Resolves a key name.
   * @throws NOT_FOUND if this host does not know the key.
   */
  readonly resolveKey: (name: string) => KeyId;
  /**
   * Returns the canonical form of an address or address pattern.
   * @throws INVALID_ADDRESS.
   */
  readonly canonicalPattern: (text: string) => string;
}

const EXPECTED =
  'read, sign, sign:KEY, decrypt:KEY, decrypt:*, write, write:PATH, approve, replace or operate';

/** @throws BAD_USAGE for an unknown scope, and the errors of `deps`. */
export const parsePermissions = (
  texts: readonly string[],
  deps: PermissionDeps,
): readonly Permission[] => texts.map((text) => parsePermission(text.trim(), deps));

/** A plain path is stored as an address pattern. */
function addressPattern(text: string, scope: string): string {
  if (!isPlainPath(text)) return text;
  if (!hasLiteralStar(text)) return patternOfGlob(text);
  throw new BzzzError('BAD_USAGE', `invalid scope "${scope}:${text}"`, {
    why: '"*" and "**" are wildcards only as whole names',
    hint: `specify a file, or a directory such as ${scope}:handbook/`,
  });
}

/**
 * Parses the path of a user's `read`, `write` or `unseal` permission.
 * @throws BAD_USAGE, INVALID_ADDRESS.
 */
export const permissionPattern = (path: string, scope = 'write'): Address =>
  parseSearchPattern(addressPattern(path, scope));

function parsePermission(
  text: string,
  { resolveKey, canonicalPattern }: PermissionDeps,
): Permission {
  const [, scope = '', of] = /^([a-z]+)(?::(.+))?$/s.exec(text) ?? [];
  if (scope === 'sign') {
    return of === undefined
      ? { scope, key: null, name: '' }
      : { scope, key: resolveKey(of), name: of };
  }
  if (scope === 'decrypt' && of !== undefined) {
    return { scope, key: of === '*' ? null : resolveKey(of), name: of };
  }
  if (scope === 'write') {
    return {
      scope,
      address: of === undefined ? null : canonicalPattern(addressPattern(of, scope)),
    };
  }
  const isPlain =
    scope === 'read' || scope === 'approve' || scope === 'replace' || scope === 'operate';
  if (isPlain && of === undefined) return { scope };
  throw new BzzzError('BAD_USAGE', `invalid scope "${text}"`, {
    why:
      scope === 'owner'
        ? 'owner operations can only be run locally on the host'
        : `the scope must be ${EXPECTED}`,
    hint: 'specify valid scopes, for example --may read,sign:release',
  });
}
