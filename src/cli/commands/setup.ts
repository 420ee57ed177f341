/**
 * The commands that create, join, leave and run a cluster: `init`, `join`, `invite`, `leave` and
 * `daemon`.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, ERRORS, toBzzzError } from '../../base/errors.ts';
import { withSudo } from '../../base/hints.ts';
import { isBusyOrStarting } from '../../client/node/busy-daemon.ts';
import { isGiven } from '../../config/config.ts';
import { hasIdentity, hasService, isNodeNamed } from '../../node/control-socket/find-socket.ts';
import type { InitResponse, JoinResponse } from '../../schemas/schemas.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { isClientPackage } from '../../system/version.ts';
import { allHosts, askAll, distrustsHosts } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirmLoss, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { namesOrIds, nameWithId } from '../terminal/host-names.ts';
import { parseInteger, repeated } from '../terminal/input.ts';
import { printNextStep } from '../terminal/next-step.ts';
import { type ExistingFile, requireSafeOverwrite, writeOutput } from '../terminal/output-file.ts';
import { readSecretText } from '../terminal/secret-input.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { fields, table } from '../terminal/text.ts';
import { waitForAdmission } from './admission.ts';
import { type DepartureFlags, FORCE, warnOfLoss, withHandover } from './departure.ts';
import { leavePrompt } from './prompts.ts';
import type { ChoiceOptions, Choices } from './setup-choices.ts';

/** Loaded on demand, because it would slow down the start of `invite` and `daemon`. */
const setupChoices = () => import('./setup-choices.ts');

async function init(context: Context, options: ChoiceOptions): Promise<void> {
  const { readChoices, waitUntilHardened } = await setupChoices();
  const choices = await readChoices(context, options);
  const effective = await context.settings();
  const { config } = effective;
  const daemon = await daemonToSetUp(context);
  let made: InitResponse;
  if (daemon !== undefined) {
    // Send only what was given explicitly. The daemon uses its own settings for the rest.
    const nodeName = isGiven(effective, 'nodeName') ? config.nodeName : undefined;
    const body = { cluster: config.cluster, nodeName, ...choices };
    made = await daemon.invoke('POST /v1/setup/init', { body });
    if (choices.admins && made.created) await waitUntilHardened(daemon, context.signal);
  } else {
    if (config.cluster === undefined) {
      throw new BzzzError('BAD_USAGE', 'a cluster name is required', {
        hint: 'run `bzzz init --cluster NAME`',
      });
    }
    const { initNode } = await import('../../storage/setup.ts');
    made = await initNode(
      config.dataDir,
      config.cluster,
      config.nodeName,
      await usablePassphrase(context),
      choices,
    );
  }
  context.result(
    made,
    (m) =>
      fields([
        ['peer id', m.peerId],
        ['cluster', m.cluster],
        ['cluster id', m.clusterId],
        ...(choices.admins && m.created
          ? [['administrators', choices.admins.map(({ name }) => name).join(', ')] as const]
          : []),
      ]),
    (m) => [m.peerId],
  );
  if (!made.created) context.inform('this host is already initialized; nothing was changed');
  else
    for (const { name, sshKeys } of choices.admins ?? [])
      context.inform(`SSH key of ${name}: ${sshKeys.join(', ')}`);
  await printNextStep(context, made.dataDir, async ({ bzzz, start }) => {
    const isRunning =
      daemon !== undefined ||
      (!made.created && (await runningAs(context, made.peerId)) !== undefined);
    const invite = `run ${bzzz('invite')} to add another host`;
    return isRunning ? invite : `start the daemon with ${start}, then ${invite}`;
  });
}

/**
 * Returns the passphrase file that will encrypt a new identity.
 * @throws if it is unreadable, before anything is written.
 */
async function usablePassphrase(context: Context): Promise<string | undefined> {
  const { keyPassphraseFile: file, dataDir } = (await context.settings()).config;
  if (file === undefined || (await hasIdentity(dataDir))) return undefined;
  const { readPassphrase } = await import('../../mpc/keys/keyfile.ts');
  for (const passphrase of await readPassphrase(file, true)) passphrase.fill(0);
  return file;
}

/** The maximum length of an invitation string. */
const MAX_TEXT = 65_536;

async function join(context: Context, given: string, options: ChoiceOptions): Promise<void> {
  const { readChoices } = await setupChoices();
  const choices = await readChoices(context, options, given);
  const { admins, recovery } = choices;
  const text =
    given === '-'
      ? await readSecretText(given, {
          what: 'invitation',
          maxBytes: MAX_TEXT,
          hint: 'pass the output of `bzzz invite`',
          codes: { large: 'INVALID_INVITATION' },
          stdin: context.io.stdin,
        })
      : given;
  const daemon =
    text.length > MAX_TEXT
      ? undefined
      : ((await daemonToSetUp(context)) ?? (admins && (await ownDaemon(context))));
  const { running, ...joined } = await (daemon === undefined
    ? joinOffline(context, text, choices)
    : daemon.invoke('POST /v1/setup/join', { body: { invitation: text, ...choices } }));
  const isMember = running === 'member';
  context.result(
    joined,
    (j) =>
      fields([
        ['peer id', j.peerId],
        ['cluster', j.cluster],
        ['cluster id', j.clusterId],
        ...(isMember
          ? [['state', `already a member of ${j.cluster}; the invitation was not used`] as const]
          : [['role', j.role] as const, ['expires', j.expiresAt] as const]),
      ]),
    (j) => [j.peerId],
  );
  if (!isMember && Date.parse(joined.expiresAt) < Date.now()) {
    context.inform(
      "warning: the invitation has expired according to this host's clock; request a new invitation from the same inviter",
    );
  }
  const { parseInvitation } = await import('../../roster/invitation.ts');
  const { accessList, token } = parseInvitation(text);
  if (!isMember && admins && token.noVoter) {
    context.warn([
      'the invitation prevents this host from becoming a voter; unless you asked for that with --no-voter, treat the inviting host as compromised',
    ]);
  }
  const hasUsers = accessList !== undefined;
  if (!isMember && hasUsers && !admins) {
    context.io.err.write(
      'note: the invitation includes an access list, whose users can log in to this host; review them with `bzzz user ls`\n',
    );
  }
  if (!isMember && hasUsers && !(admins && recovery)) {
    context.warn([
      admins
        ? "without --recovery, this host does not check the cluster's members; review them with `bzzz roster`"
        : "without --admin, this host does not check the cluster's administrators or members, and trusts the inviting host",
    ]);
  }
  let isAdmitted = isMember;
  let needsApproval = false;
  if (daemon !== undefined && (running === null || (admins && !isMember))) {
    const state = await waitForAdmission(daemon, context.signal, (text) =>
      context.warnAlways([text]),
    );
    [isAdmitted, needsApproval] = [state === 'member', state === 'approval'];
    const { cluster } = joined;
    const later = `no host in cluster ${cluster} has admitted this host yet; the daemon will keep trying`;
    if (admins && state === 'waiting')
      context.warnAlways([
        'the check of the cluster may not have finished; run `bzzz status` for its result',
      ]);
    context.inform(isAdmitted ? `joined cluster ${cluster}` : later);
  } else if (running === 'guest') {
    context.inform('the daemon is requesting admission with the new invitation');
  }
  if (daemon !== undefined && recovery !== undefined) {
    const list = await daemon.invoke('GET /v1/recovery');
    const { orderWarnings } = await setupChoices();
    context.warn([...list.warnings, ...(options.admin ? orderWarnings(recovery, list) : [])]);
  }
  await printNextStep(context, joined.dataDir, ({ bzzz, start }) => {
    if (isAdmitted && hasUsers)
      return `join any other hosts, then run ${bzzz('access link')} on two hosts that joined, and log in with both links`;
    if (isAdmitted) return `run ${bzzz('roster')} to list the hosts in the cluster`;
    if (needsApproval) return approvalStep(joined.peerId, recovery !== undefined);
    const check = `run ${bzzz('status')} to check whether this host has ${admins ? 'accepted the cluster and ' : ''}been admitted; from the third host on, that requires \`sudo bzzz roster approve ${joined.peerId}\` on a member other than the inviting host`;
    return daemon === undefined && running === null
      ? `start the daemon with ${start} to finish joining the cluster, then ${check}`
      : check;
  });
}

const approvalStep = (peerId: string, hasList: boolean): string =>
  `run \`sudo bzzz roster approve ${peerId}\` on a member other than the inviting host; if this host replaces another, instead ` +
  (hasList
    ? `copy your recovery list to each remaining host, and run \`sudo bzzz roster replace OLD ${peerId} --recovery LIST\` there`
    : `run \`sudo bzzz roster replace OLD ${peerId}\` on each remaining host`);

/**
 * Joins without a daemon, by writing the identity and the invitation to this user's data directory.
 */
async function joinOffline(
  context: Context,
  text: string,
  choices: Choices,
): Promise<JoinResponse> {
  const { config } = await context.settings();
  const [{ joinNode }, { dropInvitation }] = await Promise.all([
    import('../../storage/setup.ts'),
    import('../../storage/cluster.ts'),
  ]);
  const { existed, ...joined } = await joinNode(
    config.dataDir,
    text,
    await usablePassphrase(context),
    { ...choices, nodeName: config.nodeName },
  );
  const running = existed ? await runningAs(context, joined.peerId) : undefined;
  if (running === 'member') await dropInvitation(dataDirPaths(config.dataDir));
  return { ...joined, running: running ?? null };
}

/**
 * Returns a client if a running daemon should perform `init` or `join`, or undefined if this
 * process should write the data directory itself. It writes the directory if any of these holds:
 *
 * - The directory already has an identity.
 * - No daemon is running.
 * - A directory was named, and the running daemon already has a node, which must be in another
 *   directory.
 *
 * If the system service is installed and no directory was named, the service's daemon must do the
 * work, because a second node beside it would be useless.
 * @throws UNAUTHORISED if this user is not in the daemon's group; DAEMON_UNREACHABLE if the service
 * is down or a daemon is starting; BUSY, TIMEOUT or INTERRUPTED.
 */
async function daemonToSetUp(context: Context): Promise<ControlClient | undefined> {
  const effective = await context.settings();
  // The client package would otherwise send the request to the host of its default token.
  if (isClientPackage() || (await hasIdentity(effective.config.dataDir))) return undefined;
  const isNamed = isNodeNamed(effective);
  const isForService = !isNamed && (await hasService());
  const client = await context.client({ waitForStart: isForService });
  try {
    const status = await client.invoke('GET /v1/status');
    return status.peerId === null || !isNamed ? client : undefined;
  } catch (thrown) {
    const error = toBzzzError(thrown);
    const isForGroup = error.details.group !== undefined;
    const mayBeRunning = isBusyOrStarting(error) || ['TIMEOUT', 'INTERRUPTED'].includes(error.code);
    if (isForGroup || isForService || mayBeRunning) throw error;
    return undefined;
  }
}

/**
 * Returns a client for the daemon that runs on this data directory, if there is one. It must get
 * `--admin` through the API, because it could be admitted before it reads the directory again.
 * @throws if a daemon may be running, but does not respond.
 */
async function ownDaemon(context: Context): Promise<ControlClient | undefined> {
  if (isClientPackage()) return undefined;
  const { loadPeerId } = await import('../../storage/identity.ts');
  const peerId = await loadPeerId(dataDirPaths((await context.settings()).config.dataDir));
  if (peerId === undefined) return undefined;
  const client = await context.client({ waitForStart: false });
  try {
    return (await client.invoke('GET /v1/status')).peerId === peerId ? client : undefined;
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code !== 'DAEMON_UNREACHABLE' || isBusyOrStarting(error)) throw error;
    return undefined;
  }
}

/**
 * Asks this node's daemon whether the node is already a member (`member`) or still awaits admission
 * (`guest`). Returns undefined if the daemon is not known to be running.
 */
async function runningAs(
  context: Context,
  peerId: string,
): Promise<'member' | 'guest' | undefined> {
  const client = await context.client({ waitForStart: false });
  try {
    const status = await client.invoke('GET /v1/status');
    if (status.peerId !== peerId) return undefined;
    return status.role === null ? 'guest' : 'member';
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code !== 'DAEMON_UNREACHABLE') {
      context.inform(`cannot check whether this host is already a member: ${message}`);
    }
    return undefined;
  }
}

interface InviteOptions {
  readonly role?: string;
  readonly voter: boolean;
  readonly ttl?: string;
  readonly hosts?: string;
  readonly out?: string;
}

const isInvitation = ({ head }: ExistingFile): boolean =>
  Buffer.from(head).toString().startsWith('bzzz');

/** The request fields that an invitation shares with its approval. */
const limitsOf = ({ role, ttl, hosts }: InviteOptions) => ({
  ...(role === undefined ? {} : { role }),
  ...(ttl === undefined ? {} : { ttlMs: durationMs('--ttl', ttl) }),
  ...(hosts === undefined ? {} : { hosts: parseInteger('--hosts', hosts) }),
});

async function invite(context: Context, options: InviteOptions): Promise<void> {
  const { hosts, out } = options;
  const body = { ...limitsOf(options), noVoter: !options.voter };
  if (out !== undefined) await requireSafeOverwrite(context, out, isInvitation, { force: true });
  const client = await context.client({ waitForStart: true });
  await (await import('./earlier-invitations.ts')).reviewInvitations(context, client);
  const issue = (host: typeof client) => host.invoke('POST /v1/invitations', { body });
  const invited = (await distrustsHosts(client))
    ? await (await import('./host-requests.ts')).inviteOnAny(context, issue)
    : await issue(client);
  const { invitation, expiresAt, id } = invited;
  if (out === undefined)
    context.result(
      invited,
      () => `${invitation}\n`,
      () => [invitation],
    );
  else {
    await writeOutput(context, out, Buffer.from(`${invitation}\n`), { secret: true, force: true });
    context.result(
      { out, expiresAt },
      () => `${out}\n`,
      () => [out],
    );
  }
  const lifetime = durationText(Math.max(0, Date.parse(expiresAt) - Date.now()));
  const admitted = counted(Number(hosts ?? 1), 'host');
  const files = `${invited.hasAdmins ? ' --admin NAME=FILE' : ''}${invited.hasRecoveryList ? ' --recovery LIST' : ''}`;
  const command = files === '' ? 'bzzz join INVITATION' : withSudo(`bzzz join INVITATION${files}`);
  context.inform(
    `the invitation is valid for ${admitted} and expires in ${lifetime}; use it with \`${command}\``,
  );
  if (invited.hasAdmins) {
    context.inform('copy the files for that command from your own machine, not from a host');
    if (Number(hosts) > 1)
      context.warn([
        'each host that gets this invitation can use all of it; prefer one invitation per host',
      ]);
  }
  if (Number(hosts) > 1) {
    const same = (['hosts', 'role', 'ttl'] as const).flatMap((name) =>
      options[name] === undefined ? [] : `--${name} ${options[name]}`,
    );
    context.inform(
      `to approve all its hosts at once, run on another persistent host: sudo bzzz invite approve ${id} --from INVITER ${same.join(' ')}`,
    );
  }
  context.inform(`to revoke the invitation, run: bzzz invite revoke ${id.slice(0, 16)}`);
}

async function listInvitations(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { login } = client;
  // Only the host that issued an invitation knows it.
  const clients = login ? await allHosts(context) : [client];
  const responses = await askAll(context, clients, async (one) => {
    const issued = await one.invoke('GET /v1/invitations');
    if (login?.link.hardened) (await import('./host-requests.ts')).checkInvitations(issued);
    return issued.map((invitation) => ({ ...invitation, ...(login && { host: one.name }) }));
  });
  const list = responses.flatMap(({ value }) => value);
  const nameOf = await namesOrIds(context, client);
  context.result(
    list,
    (all) =>
      table(
        ['ID', 'ROLE', 'STATE', 'EXPIRES', 'USED BY', ...(login ? ['HOST'] : [])],
        all.map((i) => [
          context.full ? i.id : i.id.slice(0, 16),
          i.role,
          i.state,
          i.expiresAt,
          i.usedBy === undefined ? '' : nameWithId(nameOf, i.usedBy),
          ...(i.host === undefined ? [] : [i.host]),
        ]),
        context.full ? 1_000 : undefined,
      ),
    (all) => all.map(({ id }) => id),
  );
  if (login && list.length > 0)
    context.inform('to revoke an invitation, run: bzzz invite revoke ID --endpoint HOST');
}

async function daemon(context: Context, wait: boolean): Promise<void> {
  const effective = await context.settings();
  const { runDaemon } = await import('../../daemon/daemon.ts');
  await runDaemon(effective, (fileText) => context.settings(undefined, fileText), wait);
}

const RECOVERY = [
  '--recovery <file>',
  'Recovery list from `bzzz recovery keygen`, which may name hosts that join later',
] as const;

export function addSetup(program: Command, act: Act): void {
  const initCommand = program
    .command('init')
    .description('Create a cluster')
    .examples(
      'bzzz init --cluster lab --admin ada=ada.pub --recovery hosts.txt',
      'bzzz init --cluster lab',
    )
    .option(
      '--admin <name=file>',
      'Add this administrator, with an SSH public key (can be repeated)',
      repeated,
    )
    .option(...RECOVERY);
  settingOptions(initCommand, ['cluster', 'nodeName']).action(
    act<ChoiceOptions>((context, options) => init(context.withoutTokenVariables(), options)),
  );

  program
    .command('join')
    .description('Join a cluster with an invitation')
    .examples(
      'bzzz join bzzz1abc',
      'bzzz join bzzz1abc --admin ada=ada.pub --recovery hosts.txt',
      'bzzz join -',
    )
    .argument('<invitation>', 'Invitation printed by `bzzz invite`, or - to read it from stdin')
    .option(
      '--admin <name=file>',
      'Join only a cluster with exactly these administrators and SSH public keys (can be repeated)',
      repeated,
    )
    .option(...RECOVERY)
    .addHelpText(
      'after',
      '\nFrom the third host on, a member other than the inviter must run `bzzz roster approve`.',
    )
    .action(
      act<ChoiceOptions>((context, options, [text = '']) =>
        join(context.withoutTokenVariables(), text, options),
      ),
    );

  const inviteCommand = program
    .command('invite')
    .description('Create an invitation for new hosts')
    .examples('bzzz invite', 'bzzz invite --hosts 4 --ttl 1d --out invitation')
    .option('--role <role>', 'Role of the new host: persistent, delegate, temporary or observer')
    .option('--no-voter', 'Prevent the new host from becoming a voter')
    .option(
      '--ttl <duration>',
      'How long the invitation is valid, at most until your user expires (default: 1h)',
    )
    .option('--hosts <n>', 'Number of hosts that can join with the invitation (up to 32)')
    .option('--out <file>', 'Write the invitation to a file (mode 0600)')
    .addHelpText(
      'after',
      `
An invitation has the addresses of this host and of up to three other members. The new host can
join through any of them, but this host must be online. Unless this is the only persistent host,
a second one must approve the new host, or the whole invitation.`,
    )
    .action(act<InviteOptions>((context, options) => invite(context, options)));
  inviteCommand
    .command('ls')
    .alias('list')
    .description('List invitations, without their secrets')
    .examples('bzzz invite ls')
    .action(act((context) => listInvitations(context)));
  inviteCommand
    .command('approve')
    .description("Approve the hosts that join with another host's invitation")
    .examples(
      'bzzz invite approve 5f0c2b9a41d3e8770b1f6a2c9d4e3f00 --from attic --hosts 32 --role delegate --ttl 30d',
    )
    .argument('<id>', 'Full invitation ID, as printed by `bzzz invite`')
    .requiredOption('--from <host>', 'Host that created the invitation')
    .option('--hosts <n>', 'Most hosts that may join with it in all (default: 1)')
    .option('--role <role>', 'Role that they must have (default: persistent)')
    .option('--ttl <duration>', 'How long the approval is valid (default: 1d)')
    .addHelpText(
      'after',
      `
Anyone who has the invitation can then admit that many hosts, and so can the inviting host.
Both hosts must be online for each join.`,
    )
    .action(
      act<{ from: string }>(async (context, { from }, [id = '']) => {
        // Commander gives an option to the parent command if both have it.
        const options = inviteCommand.opts<InviteOptions>();
        const { approveInvitation } = await import('./roster-approvals.ts');
        await approveInvitation(context, id, from, limitsOf(options));
      }),
    );
  inviteCommand
    .command('revoke')
    .description("Revoke an invitation, or withdraw this host's approval of one")
    .examples('bzzz invite revoke 5f0c2b9a41d3e877')
    .argument('<id>', 'Invitation ID or a unique prefix')
    .action(
      act(async (context, _options, [id = '']) => {
        const client = await context.client({ waitForStart: true });
        const done = (await distrustsHosts(client))
          ? await (await import('./host-requests.ts')).revokeOnAll(context, id)
          : await client.invoke('DELETE /v1/invitations/{id}', { path: { id } });
        context.result(done, (d) =>
          fields([[d.isApprovalOnly ? 'approval withdrawn' : 'revoked', d.revoked]]),
        );
        (await import('./unused-approvals.ts')).remindOfApprovals(context);
        if (done.usedBy !== undefined && !context.json) {
          const hosts = done.usedBy.map(await namesOrIds(context, client)).join(', ');
          context.warn([
            `revoking does not remove the hosts that already joined with it: ${hosts}`,
          ]);
        }
        return 'isComplete' in done ? ERRORS.NO_QUORUM.exit : 0;
      }),
    );

  program
    .command('leave')
    .description('Hand over the data of this host, and remove it from the cluster')
    .examples('bzzz leave', 'bzzz leave --yes CLUSTER')
    .addHelpText(
      'after',
      '\nKeep the daemon running until the command ends. If you interrupt it, the host stays a member.\n' +
        'It skips hosts that are offline, full or stalled for 15 seconds, and fails if none is left.\n' +
        'It hands over files, signing results, key certificates, the access list, CA records\n' +
        'and audit checkpoints, but no shares.\n' +
        "Without --force, it fails if a key's threshold or a file's last reader would be lost.",
    )
    .option(...YES)
    .option(...FORCE)
    .action(
      act<DepartureFlags>(async (context, { yes, force }) => {
        const client = await context.client({ waitForStart: true });
        await confirmLoss(context, yes, () => leavePrompt(client, force));
        const left = await withHandover(context, (call) =>
          client.invoke('POST /v1/leave', { ...call, query: force ? { force } : {} }),
        );
        context.result(left, (l) => fields([['left at epoch', l.epoch]]));
        warnOfLoss(context, left.loss);
      }),
    );

  const running = program
    .command('daemon')
    .description('Run the daemon in the foreground')
    .examples('bzzz daemon', 'bzzz daemon --wait --listen :4751 --log-level debug')
    .addHelpText(
      'after',
      '\nOn SIGTERM, the daemon drains its running sessions and exits. A second signal forces it\n' +
        'to exit immediately.',
    )
    .option(
      '--wait',
      'Wait for `init` or `join`, and for an address to listen on, instead of exiting',
    );
  settingOptions(running).action(
    act<{ wait?: boolean }>((context, options) => daemon(context, options.wait === true)),
  );
}
