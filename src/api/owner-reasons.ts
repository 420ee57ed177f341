/**
 * The reasons why operations are restricted to the daemon's owner. A refusal gives the reason of
 * its operation.
 * @module
 */

/** Patterns for the path of a route, after `/v1/`. The first match applies. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [
    /^tokens\b/,
    'API tokens decide who can use this host, so only its owner may list or change them',
  ],
  [
    /^access\/init/,
    "the operation replaces the access list without its administrators' signatures",
  ],
  [/^audit\//, 'archiving deletes entries from the audit log'],
  [/^snapshot\b/, 'a snapshot contains the sealed key shares and all stored files'],
  [/^ca\//, 'the operation permanently changes what the key signs'],
  [/^config\b/, 'settings decide who can reach this host and what it signs'],
  [/^keys\/import/, 'an import gives the hosts key material that they did not generate'],
  [/^keys\/:name\/share/, 'the operation reveals a key share'],
  [/^keys\/:name\/(?:seals|recover)/, "a recovery replaces the key's shares and holders"],
  [
    /^keys\/:name\/rules/,
    "only the holders' owners can change a key's rules; an administrator can limit a user with `bzzz user edit NAME --allow KEY=RULE`",
  ],
  [/^keys\/:name\/(?:reshare|resolve|trust)/, 'the operation changes who controls the key'],
  [/^keys\/:name\/retire/, 'a retired key can never be used again'],
  [
    /^sessions\//,
    "only a holder's owner can consent to a key change; approvers of a request need a login",
  ],
  [/^keys\/forget/, 'a forgotten key is deleted from this host and blocked'],
  [/^records\//, 'erased content cannot be recovered'],
  [/^recovery\b/, 'recovery keys decide who can rebuild the shares of a lost host'],
  [/^replacements\b/, 'replacing a host moves its key shares to another host'],
  [
    /^resume\b/,
    'resuming reactivates API tokens that may have been revoked since the snapshot or backup',
  ],
  [/^roster\/harden/, 'hardening cannot be undone'],
  [/^roster\/(?:recover|rollback)/, 'the operation replaces the voters without their quorum'],
  [/^(?:roster\/remove|leave)/, 'a removed host can no longer use its key shares'],
  [/^shutdown/, "stopping the daemon takes this host's key shares offline"],
];

/** @param route such as `GET /v1/tokens`. */
export function ownerReason(route: string): string | undefined {
  const path = route.replace(/^\w+ \/v1\//, '');
  return REASONS.find(([pattern]) => pattern.test(path))?.[1];
}
