/**
 * The claims that an OpenID Connect credential requires, and which of them identify somebody.
 * @module
 */
import { compareText } from '../base/bytes.ts';
import type { OidcCredential, User } from './types.ts';

/** A person's credential needs one of these. Entra ID has `oid`, because its `sub` differs by client. */
const PERSON_CLAIMS = ['sub', 'email', 'oid'];

/**
 * The claims that name a workload or its owner. GitHub's `actor` and `job_workflow_ref` do not:
 * anyone's repository can run a job for that actor, or call that workflow.
 */
const OWNER_CLAIMS: ReadonlySet<string> = new Set([
  ...PERSON_CLAIMS,
  // GitHub Actions
  ...['repository', 'repository_id', 'repository_owner', 'repository_owner_id', 'workflow_ref'],
  ...['enterprise', 'enterprise_id'],
  // GitLab CI
  ...['project_id', 'project_path', 'namespace_id', 'namespace_path'],
  // Buildkite
  ...['organization_id', 'organization_slug', 'pipeline_id'],
  // CircleCI
  ...['oidc.circleci.com/org-id', 'oidc.circleci.com/project-id'],
  // Service accounts of Entra ID and other providers
  ...['appid', 'client_id'],
]);

export const namesOwner = (claim: string): boolean => OWNER_CLAIMS.has(claim);

/**
 * A list is valid only if every person has the claim `sub` or `email`, and all releases must agree
 * on which lists are valid. A person with only `oid` therefore has this placeholder as `sub`. That
 * claim is ASCII (OpenID Connect Core, section 2), so no token matches the placeholder.
 */
const SUBJECT_BY_OID = '‹see oid›';

/** Returns the claims that a token must have, sorted by name. */
export function requiredClaims({ client, claims }: OidcCredential): OidcCredential['claims'] {
  if (client === undefined || !claims.some(([name]) => name === 'oid')) return claims;
  return claims.filter(([name, value]) => name !== 'sub' || value !== SUBJECT_BY_OID);
}

/** Returns the credential as a list stores it, so that equal credentials compare as equal. */
export function oidcCredential(
  issuer: string,
  client: string | undefined,
  required: OidcCredential['claims'],
): OidcCredential {
  const personal = required.map(([name]) => name).filter((name) => PERSON_CLAIMS.includes(name));
  const hasOnlyOid = client !== undefined && personal.join() === 'oid';
  const claims = hasOnlyOid ? [...required, ['sub', SUBJECT_BY_OID] as const] : required;
  return {
    type: 'oidc',
    issuer,
    ...(client !== undefined && { client }),
    claims: claims.toSorted(([a], [b]) => compareText(a, b)),
  };
}

/** Issuers at which anyone can run a job. */
const PUBLIC_ISSUERS: readonly string[] = [
  'https://token.actions.githubusercontent.com',
  'https://gitlab.com',
  'https://agent.buildkite.com',
];

/** The claim `iss` restricts nothing. An administrator adds it to declare that an issuer is private. */
const hasOwner = ({ issuer, claims }: OidcCredential): boolean =>
  claims.some(([name]) => namesOwner(name) || (name === 'iss' && !PUBLIC_ISSUERS.includes(issuer)));

/** Returns the user's workload credentials that other customers of their issuer can match too. */
export const ownerlessCredentials = ({ credentials }: User): readonly OidcCredential[] =>
  credentials.filter((one) => one.type === 'oidc').filter((one) => !hasOwner(one));

export const ownerClaimAdvice = (issuer: string): string =>
  `--claim repository_id=ID or --claim sub=ID${PUBLIC_ISSUERS.includes(issuer) ? '' : `, or --claim iss=${issuer} if only your own jobs run there`}`;

export const addOwnerAdvice = (user: string, issuer: string): string =>
  `run \`bzzz user edit ${user} --remove-credential ${issuer} --issuer ${issuer}\` with the same claims and one that names the owner, such as ${ownerClaimAdvice(issuer)}`;
