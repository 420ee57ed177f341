/**
 * The risks and notes about users and the access list. They count users instead of naming them,
 * because the status needs only the scope `read` and goes into support bundles. Pure.
 * @module
 */

import { FINISH_REPLACEMENT, INSTALL_LIST } from '../access/advice.ts';
import { isExpired } from '../access/permissions.ts';
import type { AccessList, User } from '../access/types.ts';
import { counted } from '../base/counted.ts';
import { D } from '../base/setting.ts';
import { MAX_NOTICE_MS } from '../base/token-text.ts';
import { type Fix, quoting, run, type Warning, warning } from '../base/warning.ts';
import type { AccessProblem } from './access-facts.ts';
import type { RiskFacts } from './risk-facts.ts';
import { listNames } from './risk-text.ts';

type Facts = Pick<RiskFacts, 'access' | 'self' | 'nameOf' | 'wallMs' | 'isStarting'> & {
  readonly keys: readonly { readonly keyId: string }[];
};

export const EXPIRY_STATES = ['expiring', 'expired'] as const;
export type ExpiryState = (typeof EXPIRY_STATES)[number];

export const dueUsers = (
  list: AccessList | undefined,
  state: ExpiryState,
  wallMs: number,
): readonly User[] =>
  (list?.users ?? []).filter(
    (user) =>
      isExpired(user, wallMs + MAX_NOTICE_MS) && isExpired(user, wallMs) === (state === 'expired'),
  );

export const userExpiryText = (state: ExpiryState, count: number): string =>
  state === 'expired'
    ? `${counted(count, 'user has', 'users have')} expired`
    : `${counted(count, 'user expires', 'users expire')} within ${MAX_NOTICE_MS / D} days`;

/** The names of the keys that permissions refer to, but that are retired or unknown. */
export function staleKeys({ access, keys, isStarting }: Facts): readonly string[] {
  if (access?.list === undefined || isStarting) return [];
  const inUse = new Set(keys.map(({ keyId }) => keyId));
  return access.list.keys.flatMap(([name, keyId]) => (inUse.has(keyId) ? [] : name));
}

/** Returns one subject for this host and one for the others, such as `n2, n3 have`. */
function subjects(
  { access, self, nameOf }: Facts,
  problem: AccessProblem,
): { readonly subject: string; readonly isSelf: boolean }[] {
  const hosts = [...(access?.problems ?? [])].flatMap(([host, found]) =>
    found === problem ? host : [],
  );
  const others = hosts
    .filter((host) => host !== self)
    .map(nameOf)
    .sort();
  const subject = `${listNames(others)} ${others.length === 1 ? 'has' : 'have'}`;
  return [
    ...(hosts.length > others.length ? [{ subject: 'this host has', isSelf: true }] : []),
    ...(others.length > 0 ? [{ subject, isSelf: false }] : []),
  ];
}

const INSTALL: Fix = { remedy: INSTALL_LIST, command: 'bzzz access export --history' };

function suspensionFix({ access }: Facts, isSelf: boolean): Fix {
  if (!isSelf) return run('bzzz doctor', ' there, or `bzzz resume` after a restore');
  return access?.isRestored
    ? quoting('start the other hosts, or run', 'bzzz resume')
    : { ...INSTALL, remedy: `start the host that issued the invitation, or ${INSTALL_LIST}` };
}

export const accessRisks = (facts: Facts): readonly Warning[] => [
  ...subjects(facts, 'fork').map(({ subject, isSelf }) =>
    warning(
      'access-fork',
      isSelf
        ? `${subject} received conflicting access lists, and refuses users`
        : `${subject} an access list that conflicts with this host's, so a removed user may still have access`,
      {
        remedy: `${FINISH_REPLACEMENT}; otherwise, have an administrator merge the lists with \`bzzz access apply --merge FILE\`, or replace the wrong one on its host`,
        command: 'bzzz access init --from FILE',
      },
    ),
  ),
  ...subjects(facts, 'missing').map(({ subject }) =>
    warning(
      'access-missing',
      `${subject} no access list, and cannot serve the cluster's users`,
      INSTALL,
    ),
  ),
  ...subjects(facts, 'suspended').map(({ subject, isSelf }) =>
    warning(
      'access-suspended',
      `${subject} no confirmed access list, and cannot serve users yet`,
      suspensionFix(facts, isSelf),
    ),
  ),
];

/** These conditions may be intended, so they do not change the exit code of `doctor`. */
export function accessNotes(facts: Facts): readonly Warning[] {
  // This host's own listener has a warning with the cause.
  const notes: Warning[] = subjects(facts, 'no_listener')
    .filter(({ isSelf }) => !isSelf)
    .map(({ subject }) =>
      warning(
        'access-no-listener',
        `${subject} no API address, so users cannot log in there`,
        run('bzzz doctor', ' there'),
      ),
    );
  const stale = staleKeys(facts);
  if (stale.length > 0) {
    notes.push(
      warning(
        'access-stale-key',
        `users have permissions for ${counted(stale.length, 'retired or unknown key')} (${listNames(stale)})`,
        quoting(
          'find them with',
          'bzzz user ls',
          ', and remove them with `bzzz user edit NAME`; they do not apply to a new key of the same name',
        ),
      ),
    );
  }
  for (const state of EXPIRY_STATES) {
    const { length } = dueUsers(facts.access?.list, state, facts.wallMs);
    if (length === 0) continue;
    notes.push(
      warning(
        `user-${state}`,
        userExpiryText(state, length),
        run(
          'bzzz user ls',
          ', and then `bzzz user edit NAME --ttl DURATION` or `bzzz user remove NAME`',
        ),
      ),
    );
  }
  return notes;
}
