/**
 * Checks the credentials, permissions and rules that a change gives a user. Each must be valid for
 * its key, and must have an effect. Stored ones are not checked again.
 * @module
 */

import { addOwnerAdvice, ownerClaimAdvice, ownerlessCredentials } from '../../../access/claims.ts';
import {
  matchingPrefix,
  parsePermission,
  prefixesOf,
  type TypedPermission,
} from '../../../access/permissions.ts';
import type { User } from '../../../access/types.ts';
import { permissionPattern } from '../../../auth/permissions.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { ClusterKey } from '../../../client/admin/hosts.ts';
import { checkRulesFitSuite } from '../../../mpc/changes/rule-checks.ts';
import { approvalsOf, hasApprovers, NO_APPROVERS } from '../../../mpc/policy/formats/limit.ts';
import { newRuleTexts } from '../../../mpc/policy/formats/new-rules.ts';
import { limitsPath } from '../../../mpc/policy/formats/path-limit.ts';
import { parseRule, ruleText } from '../../../mpc/policy/formats/rule-text.ts';
import { isAcmeRule } from '../../../mpc/policy/formats/x509-limits.ts';
import { isDecryptionSuite, isDerivationSuite } from '../../../threshold/suite-names.ts';

const invalid = (message: string, why: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { why, hint });

/**
 * @param added the user with only the credentials, permissions and rules that are new.
 * @param keys the keys that those name, unless no host has them.
 * @returns the user, with the defaults of new rules.
 * @throws BAD_REQUEST, BAD_USAGE, INVALID_ADDRESS.
 */
export function checkGrants(user: User, added: User, keys: ReadonlyMap<string, ClusterKey>): User {
  try {
    checkOwnerClaims(user, added);
    for (const text of added.may) checkPermission(text, user, keys);
    let { allow } = user;
    for (const name of new Set(added.allow.map(([key]) => key))) {
      const rules = checkedRules(name, user, added, keys.get(name));
      allow = [
        ...allow.filter(([key]) => key !== name),
        ...rules.map((one) => [name, one] as const),
      ];
    }
    return { ...user, allow };
  } catch (thrown) {
    const { code, message, reason, hint } = toBzzzError(thrown);
    throw new BzzzError(code, `user ${user.name}: ${message}`, { why: reason, hint });
  }
}

/** A stored credential without an owner stays valid, but its user gains no rights. */
function checkOwnerClaims(user: User, added: User): void {
  const [fresh] = ownerlessCredentials(added);
  const gains = added.admin || added.may.length + added.allow.length > 0;
  const open = fresh ?? (gains ? ownerlessCredentials(user)[0] : undefined);
  if (open === undefined) return;
  throw invalid(
    `anyone who can run a job at ${open.issuer} could log in`,
    "no claim names the job's owner",
    fresh
      ? `add a claim such as ${ownerClaimAdvice(open.issuer)}`
      : addOwnerAdvice(user.name, open.issuer),
  );
}

function checkSuite(name: string, { suite }: ClusterKey, isDecryption: boolean): void {
  if (isDecryptionSuite(suite) === isDecryption) return;
  throw invalid(
    `key ${name} cannot ${isDecryption ? 'decrypt' : 'sign'}`,
    `its suite is ${suite}`,
    `use the permission ${isDecryption ? 'sign' : 'decrypt'}:${name}, or another key`,
  );
}

/** Returns the user's right that already includes everything to which a permission is limited. */
function widerRight(one: TypedPermission, { may, admin }: User): string | undefined {
  if ('label' in one) return may.find((text) => text === `decrypt:${one.key}`);
  if (!('path' in one) || one.scope === 'unseal') return undefined;
  if (one.scope === 'write') return may.find((text) => text === 'write');
  return admin ? '--admin' : may.find((text) => ['read', 'write', 'operate'].includes(text));
}

function checkPermission(text: string, user: User, keys: ReadonlyMap<string, ClusterKey>): void {
  const one = parsePermission(text, 'user');
  if (one === undefined) return;
  if ('path' in one) permissionPattern(one.path, one.scope);
  const noEffect = (why: string, hint: string): BzzzError =>
    invalid(`the permission ${text} would have no effect`, why, hint);
  const wider = widerRight(one, user);
  if (wider !== undefined)
    throw noEffect(`${wider} allows more`, `remove ${wider}, or omit ${text}`);
  if (!('key' in one) || one.scope === 'approve') return;
  const key = keys.get(one.key);
  if (key === undefined) return;
  checkSuite(one.key, key, one.scope === 'decrypt');
  if (one.scope === 'revoke' && !key.ca)
    throw noEffect(`key ${one.key} is not a managed CA`, 'run `bzzz cert adopt` first');
  if (one.label !== undefined && key.suite === 'x25519')
    throw noEffect('age files have no label', `use decrypt:${one.key}, or a tdh2 key`);
}

/** Returns all of the user's rules for one key. */
function checkedRules(
  name: string,
  user: User,
  added: User,
  key: ClusterKey | undefined,
): readonly string[] {
  const rulesOf = ({ allow }: User): readonly string[] =>
    allow.flatMap(([other, rule]) => (other === name ? rule : []));
  const fresh = rulesOf(added).map((rule) => parseRule(rule));
  const acme = fresh.find(isAcmeRule);
  if (acme !== undefined) {
    const message = `rule ${ruleText(acme)} would have no effect`;
    throw invalid(message, 'ACME orders do not come from users', 'remove the limit acme');
  }
  if (key === undefined) return rulesOf(user);
  checkSuite(name, key, false);
  checkRulesFitSuite(fresh, key.suite);
  const approved = fresh.find((rule) => approvalsOf(rule) > 0);
  if (approved !== undefined && !hasApprovers(key)) {
    throw invalid(
      `rule ${ruleText(approved)} would allow nothing`,
      NO_APPROVERS,
      `remove the limit approvals${key.ca ? '' : `, or run \`sudo bzzz key rules ${name} --guard\` on the key's holders`}`,
    );
  }
  const isOwner = matchingPrefix(prefixesOf(user), key.name) !== undefined;
  const pathless = fresh.find((rule) => rule.form !== 'ssh' && !limitsPath(rule));
  if (pathless !== undefined && isOwner && isDerivationSuite(key.suite)) {
    throw invalid(
      `rule ${ruleText(pathless)} needs the limit path`,
      `the owner of key ${name} may sign at every path, and would lose all derived keys`,
      'add path=any, a pattern such as path=m/0/*, or path=m for only the key itself',
    );
  }
  const stored = rulesOf(user).filter((rule) => !rulesOf(added).includes(rule));
  return newRuleTexts(rulesOf(user), key.suite, {
    stored: stored.map((rule) => ruleText(parseRule(rule))),
    keyRules: key.allow?.map((rule) => parseRule(rule)),
  });
}
