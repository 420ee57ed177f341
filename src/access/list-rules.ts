/**
 * The validation rules for access lists, regardless of signer. Clients check them before signing,
 * and hosts check them again. Stored lists must stay valid, so never add a stricter rule here.
 * @module
 */
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import { quoted } from '../base/escape.ts';
import { requiredClaims } from './claims.ts';
import {
  keyNamesOf,
  parsePermission,
  permissionSyntax,
  permissionsOf,
  prefixesIn,
} from './permissions.ts';
import {
  ACCESS_LIMITS,
  type AccessList,
  type Credential,
  LOGIN_NAME,
  type OidcCredential,
  type User,
} from './types.ts';

const FINGERPRINT = /^SHA256:[A-Za-z0-9+/]{43}$/;
const PLAIN_TEXT = /^\P{Cc}+$/u;

const invalid = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

/**
 * A list has no trustworthy date, so an administrator who expires could still sign one afterwards.
 * Such administrators therefore cannot sign lists at all.
 */
export const maySignLists = ({ admin, expires, credentials }: User): boolean =>
  admin && expires === undefined && credentials.some(({ type }) => type === 'ssh');

/**
 * Anyone can submit a list, so this must take linear time.
 * @throws BAD_REQUEST.
 */
export function checkList(list: AccessList): void {
  const { users, keys, quorum } = list;
  checkNames(
    'user',
    users.map(({ name }) => name),
  );
  checkNames(
    'key',
    keys.map(([name]) => name),
  );
  const keyIds = new Map(keys);
  const owners = new Map<string, string>();
  for (const user of users) {
    checkPermissions(user, keyIds);
    checkCredentials(user);
    for (const id of user.credentials.map(credentialText)) {
      const other = owners.get(id);
      if (other !== undefined) {
        throw invalid(
          `the credential ${id} of user ${user.name} already belongs to user ${other}`,
          'list each credential once, for one user',
        );
      }
      owners.set(id, user.name);
    }
  }
  checkPrefixes(list);
  if (quorum < 1 || quorum > ACCESS_LIMITS.listSignatures) {
    const hint = `specify a number between 1 and ${ACCESS_LIMITS.listSignatures}`;
    throw invalid(`invalid number of required signers: ${quorum}`, hint);
  }
  if (users.filter(maySignLists).length < quorum) {
    throw invalid(
      `the access list must keep at least ${counted(quorum, 'administrator')} with an SSH key and no expiry`,
      'add another administrator first with `bzzz user add NAME --ssh-key FILE --admin`',
    );
  }
}

function checkNames(kind: 'user' | 'key', names: readonly string[]): void {
  let previous = '';
  for (const name of names) {
    if (!LOGIN_NAME.test(name)) {
      throw invalid(
        `invalid ${kind} name ${quoted(name)}`,
        'use up to 64 lowercase letters, digits and the characters . _ @ -, starting with a letter or digit',
      );
    }
    if (name <= previous) {
      const problem = name === previous ? 'twice' : 'out of order';
      throw invalid(`${kind} ${name} is listed ${problem}`, `list each ${kind} once`);
    }
    previous = name;
  }
}

/** With nested prefixes, one user could take the names of another. */
function checkPrefixes(list: AccessList): void {
  const sorted = [...new Set(prefixesIn(list))].sort();
  for (const [i, prefix] of sorted.entries()) {
    if (!sorted[i + 1]?.startsWith(prefix)) continue;
    throw invalid(
      `the permissions keys:${prefix} and keys:${sorted[i + 1]} overlap`,
      'choose prefixes of which neither starts with the other',
    );
  }
}

function checkPermissions(user: User, keyIds: ReadonlyMap<string, string>): void {
  const { name, may, allow } = user;
  const unknown = may.find((text) => parsePermission(text, 'user') === undefined);
  if (unknown !== undefined) {
    const message = `invalid permission ${quoted(unknown)} for user ${name}`;
    const prefixHint =
      'specify the start of the key names without a wildcard, as in keys:customer-';
    throw invalid(
      message,
      /^keys\b/.test(unknown) ? prefixHint : `use ${permissionSyntax('user')}`,
    );
  }
  const missing = keyNamesOf(user).find((key) => !keyIds.has(key));
  if (missing !== undefined) {
    const message = `user ${name} has a permission for unknown key ${quoted(missing)}`;
    throw invalid(message, 'run `bzzz key ls` to list the keys');
  }
  const unlimited = new Set(
    permissionsOf(user).flatMap((one) =>
      one.scope === 'sign' && 'key' in one ? keyIds.get(one.key) : [],
    ),
  );
  const [both] = allow.find(([key]) => unlimited.has(keyIds.get(key))) ?? [];
  if (both !== undefined) {
    throw invalid(
      `user ${name} has both a limited and an unlimited permission to sign with key ${both}`,
      `remove sign:${both}, or else the limits would have no effect`,
    );
  }
  if (!allow.every(([, rule]) => PLAIN_TEXT.test(rule)))
    throw invalid(`user ${name} has an invalid rule`, 'write a rule such as x509:dns=wiki.lab');
}

function checkCredentials({ name, credentials }: User): void {
  const { credentialsPerUser } = ACCESS_LIMITS;
  if (credentials.length < 1 || credentials.length > credentialsPerUser) {
    throw invalid(
      `user ${name} has ${counted(credentials.length, 'credential')}`,
      `give each user between 1 and ${credentialsPerUser} SSH keys or OpenID Connect identities`,
    );
  }
  for (const credential of credentials) {
    if (credential.type === 'oidc') checkOidc(name, credential);
    else if (!FINGERPRINT.test(credential.fingerprint)) {
      const message = `invalid SSH fingerprint ${quoted(credential.fingerprint)} for user ${name}`;
      throw invalid(message, 'run `ssh-keygen -l -f FILE` to print the fingerprint of a key');
    }
  }
}

/** Every token of a provider has these claims, so they identify nobody. */
const GENERIC_CLAIMS = ['iss', 'aud', 'azp', 'iat', 'exp', 'nbf', 'nonce', 'email_verified'];

function checkOidc(user: string, { issuer, client, claims }: OidcCredential): void {
  if (!/^https:\/\/[!-~]+$/.test(issuer) || /[?#@\\]/.test(issuer) || !URL.canParse(issuer)) {
    throw invalid(
      `invalid issuer ${quoted(issuer)} for user ${user}`,
      "specify the provider's https:// URL, exactly as in the `iss` claim of its tokens",
    );
  }
  const names = claims.map(([name]) => name);
  const isPlain = [client ?? '-', ...claims.flat()].every((text) => PLAIN_TEXT.test(text));
  if (!isPlain || names.some((name, i) => name <= (names[i - 1] ?? ''))) {
    const message = `user ${user} has an empty, repeated or unprintable claim or client ID`;
    throw invalid(message, 'specify each claim once, as NAME=VALUE');
  }
  if (client !== undefined && !names.includes('sub') && !names.includes('email')) {
    const message = `user ${user} signs in with a browser, and needs the claim oid, sub or email`;
    throw invalid(message, 'add --claim email=ADDRESS, --claim sub=ID or --claim oid=ID');
  }
  if (names.every((name) => GENERIC_CLAIMS.includes(name))) {
    const message = `user ${user} would match every token of ${issuer}`;
    throw invalid(message, 'add a claim that identifies it, such as --claim repository_id=42');
  }
}

/** Describes a credential in one line. Different credentials have different texts. */
export function credentialText(credential: Credential): string {
  if (credential.type === 'ssh') return credential.fingerprint;
  const { issuer, client } = credential;
  const word = (text: string): string => (/^[\w.:/@+-]+$/.test(text) ? text : quoted(text));
  const pairs = requiredClaims(credential).map(([name, value]) => `${word(name)}=${word(value)}`);
  return [issuer, ...(client === undefined ? [] : [`(${word(client)})`]), ...pairs].join(' ');
}
