/**
 * The terminal's side of a change: it shows the differences, signs with the user's SSH key, and
 * reports which hosts confirmed.
 * @module
 */

import { formatChange } from '../../../access/history-file.ts';
import { type Link, providersOf } from '../../../access/link.ts';
import { type SignedList, signersOf } from '../../../access/list.ts';
import { credentialText, maySignLists } from '../../../access/list-rules.ts';
import { findUser } from '../../../access/permissions.ts';
import { signAsUser } from '../../../auth/credentials/ssh-keys.ts';
import { counted, joinNames } from '../../../base/counted.ts';
import { BzzzError, ERRORS } from '../../../base/errors.ts';
import { LOGIN_COMMAND } from '../../../base/hints.ts';
import {
  changeList,
  checkConfirmed,
  type Edit,
  type Proposal,
  propose,
} from '../../../client/admin/change.ts';
import { differences } from '../../../client/admin/differences.ts';
import { listName, survey } from '../../../client/admin/survey.ts';
import type { Offboarding } from '../../../client/certificates/offboarding.ts';
import { hasUsers } from '../../../client/cluster-users.ts';
import { trustedLink } from '../../../client/known-hosts.ts';
import type { Login } from '../../../client/node/login.ts';
import type { Context } from '../../terminal/context.ts';
import { readLine } from '../../terminal/input.ts';
import { writeOutput } from '../../terminal/output-file.ts';
import { visible } from '../../terminal/text.ts';
import { connectAll } from './connect.ts';
import { checkNewProviders } from './providers.ts';

export interface ChangeOptions {
  readonly dryRun?: boolean;
  readonly skipProviderCheck?: boolean;
}

export const DRY_RUN = ['--dry-run', 'Show the change, but do not sign it'] as const;

/** @throws NO_TOKEN. */
export async function requireLogin(context: Context): Promise<Login> {
  const login = await context.asUser().login();
  if (login !== undefined) return login;
  // Without a daemon to ask, a login is the more likely step.
  if (
    !(await context
      .client({ waitForStart: false })
      .then(hasUsers)
      .catch(() => true))
  ) {
    throw new BzzzError('NO_TOKEN', 'this cluster has no users yet', {
      why: 'only an administrator can change users, and the owners of the hosts install the first one',
      hint: 'run `sudo bzzz access init NAME --ssh-key FILE` on each host, then log in as that administrator',
    });
  }
  throw new BzzzError('NO_TOKEN', 'you must log in as an administrator to change users', {
    why: "hosts accept only changes that an administrator's SSH key has signed",
    hint: `run ${LOGIN_COMMAND}; on a host, \`bzzz access link\` prints the link; specify the links of two hosts`,
  });
}

/** Like {@link trustedLink}, with the identity providers of `list`. */
export const linkOf = (login: Login, { list }: SignedList): Link => ({
  ...trustedLink(login),
  providers: providersOf(list),
});

export const linesText = (lines: readonly string[]): string =>
  lines.map((line) => `${visible(line)}\n`).join('');

export function differenceLines(
  before: SignedList | undefined,
  after: SignedList,
): readonly string[] {
  const lines = differences(before?.list, after.list);
  return [
    `changes to ${before ? listName(before) : 'an empty list'}:`,
    ...(lines.length > 0 ? lines : ['none']).map((line) => `  ${line}`),
  ];
}

/** Everything shown comes from the bytes that will be signed. */
export function reviewLines({ next, parents }: Proposal): readonly string[] {
  const signers = new Set(parents.flatMap(({ list }) => signersOf(list, next)));
  return [
    ...parents.flatMap((parent) => differenceLines(parent, next)),
    ...(signers.size > 0 ? [`already signed by ${joinNames([...signers])}`] : []),
  ];
}

/** An administrator can change the hosts only while the quorum is 1. */
const withQuorumWarning =
  (edit: Edit): Edit =>
  async (found, deps) => {
    const proposal = await edit(found, deps);
    if (!proposal || proposal.next.list.quorum === 1 || found.base.list.quorum > 1) return proposal;
    const warning =
      "with a quorum above 1, administrators can no longer invite, approve, remove, promote or demote hosts; the hosts' owners must run those commands on the hosts";
    return { ...proposal, warnings: [...proposal.warnings, warning] };
  };

interface Hooks {
  /** Whether to prompt on a terminal. */
  readonly asks?: boolean;
  /** Runs between signing and submitting. */
  readonly onSigned?: () => Promise<void>;
  /** Selects the users whose certificates to revoke, given those that the resulting list removed. */
  readonly leavers?: (removed: readonly string[]) => readonly string[];
  /** Adds to the output. */
  readonly describe?: (list: SignedList) => { fields: object; lines: readonly string[] };
}

/** @returns the exit code. A change that still needs signatures is not a success. */
export async function runChange(
  context: Context,
  login: Login,
  change: Edit,
  { dryRun, skipProviderCheck, asks, onSigned, leavers, describe }: ChangeOptions & Hooks,
): Promise<number> {
  const edit = login.link.hardened ? withQuorumWarning(change) : change;
  const deps = await connectAll(context.asUser(), login);
  const { clusterName: cluster } = login.link;
  const heading = `cluster: ${cluster}`;
  if (dryRun) {
    const proposal = await propose(deps, await survey(deps), edit);
    const [changes, warnings] = proposal ? [reviewLines(proposal), proposal.warnings] : [[], []];
    context.result({ cluster, changes, warnings }, () =>
      linesText([heading, ...(proposal ? changes : ['no changes'])]),
    );
    context.warn(warnings);
    return 0;
  }

  let shown: Proposal | undefined;
  const review = async (proposal: Proposal): Promise<void> => {
    shown = proposal;
    const prompts = asks && context.interactive && !context.json;
    if (prompts || !(context.json || context.quiet))
      context.io.err.write(linesText([heading, ...reviewLines(proposal)]));
    context.warn(proposal.warnings);
    if (prompts) await confirmChange(context, 'Sign this change?');
    if (!skipProviderCheck) await checkNewProviders(proposal, context.signal);
  };
  const sign = async (content: Uint8Array): Promise<Uint8Array> => {
    const admins = (shown?.parents ?? []).flatMap(({ list }) => list.users.filter(maySignLists));
    const fingerprints = admins.flatMap(({ credentials }) => credentials.map(credentialText));
    const { signal, io } = context;
    const tell = (text: string): void => void io.err.write(linesText([text]));
    const options = { env: io.env, signal, tell, credential: login.credential, fingerprints };
    return signAsUser('list@bzzz', content, options);
  };
  let offboarding: Offboarding | undefined;
  // Administrators who give up their own rights could not revoke anything afterwards.
  const beforeSubmit = async ({ list }: SignedList, removed: readonly string[]): Promise<void> => {
    const names = leavers?.(removed) ?? [];
    if (names.length === 0) return;
    const { user } = await login.signer();
    if (findUser(list, user)?.admin) return;
    offboarding = await offboard(context, names);
    checkOffboarded(
      offboarding,
      names,
      'the access list was not changed',
      'ask another administrator to run',
    );
    if (names.some((name) => name !== user)) offboarding.warnings.push(recheck(names));
  };
  const outcome = await changeList({ ...deps, review, sign, onSigned, beforeSubmit }, edit);
  const { status, list, missingSignatures, confirmed, unconfirmed } = outcome;
  const names = confirmed.length > 0 ? (leavers?.(outcome.removed) ?? []) : [];
  // This comes before the check of the confirmations, so that an offline host does not prevent it.
  if (names.length > 0 && outcome.wasLoggedIn) offboarding ??= await offboard(context, names);
  const notes = [
    ...outcome.warnings,
    ...(offboarding?.warnings ?? (names.length > 0 ? [recheck(names)] : [])),
  ];
  context.warn(notes);
  if (offboarding && unconfirmed.length > 0)
    context.warn([...offboarding.lines, ...offboarding.problems]);
  const late = checkConfirmed(outcome);
  context.warn(late);
  if (offboarding)
    checkOffboarded(offboarding, names, 'the removal is in effect', 'resolve this, and run');

  const changeFile = status === 'pending' ? `access-${list.hash.slice(0, 8)}.change` : undefined;
  if (changeFile !== undefined) {
    const hint = 'run the command in a writable directory';
    await writeOutput(context, changeFile, Buffer.from(formatChange(list)), {
      mode: 0o666,
      umask: true,
      hint,
    });
  }
  const summary =
    changeFile === undefined
      ? [
          `${status === 'unchanged' ? 'no changes; ' : ''}${listName(list)} is in effect on ${joinNames(confirmed.map(({ name }) => name))}`,
        ]
      : [
          `not in effect yet: the change needs ${counted(missingSignatures, 'more signature')}`,
          `send ${changeFile} to another administrator, who runs:`,
          `  bzzz access apply ${changeFile}`,
        ];
  const extra = describe?.(list);
  const document = {
    cluster,
    status,
    hash: list.hash,
    serial: list.list.serial,
    changes: shown && status !== 'unchanged' ? reviewLines(shown) : [],
    confirmed,
    unconfirmed,
    ...(changeFile !== undefined && { changeFile, missingSignatures }),
    ...(offboarding && { certificates: offboarding.certificates }),
    ...extra?.fields,
    warnings: [...(shown?.warnings ?? []), ...notes, ...late],
  };
  context.result(
    document,
    () => linesText([...summary, ...(offboarding?.lines ?? []), ...(extra?.lines ?? [])]),
    () => [changeFile ?? list.hash],
  );
  return status === 'pending' ? ERRORS.NO_QUORUM.exit : 0;
}

const offboard = async (context: Context, names: readonly string[]): Promise<Offboarding> =>
  (await import('../certificates/revoke-targets.ts')).offboardUsers(context.asUser(), names);

const recheck = (names: readonly string[]): string =>
  `you can no longer check for certificates; if the cluster has a managed CA, ask another administrator to run \`bzzz user remove ${names.join(' ')}\``;

function checkOffboarded(
  { problems, certificates, warnings }: Offboarding,
  names: readonly string[],
  state: string,
  advice: string,
): void {
  if (problems.length === 0) return;
  throw new BzzzError(
    'NO_QUORUM',
    `certificates of ${joinNames(names)} may still be valid; ${state}`,
    {
      why: problems.join('; '),
      hint: `${advice} \`bzzz user remove ${names.join(' ')}\``,
      details: { certificates, warnings },
    },
  );
}

/** @throws BAD_USAGE unless the user answers yes. */
export async function confirmChange({ io }: Context, question: string): Promise<void> {
  io.err.write(`${question} [y/N] `);
  if (/^y(?:es)?$/i.test(await readLine(io.stdin))) return;
  throw new BzzzError('BAD_USAGE', 'the change was not confirmed', {
    why: 'nothing was changed',
    hint: 'repeat the command and answer y, or add --yes',
  });
}
