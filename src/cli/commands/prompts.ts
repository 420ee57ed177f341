/**
 * Builds the confirmation prompts of destructive commands. Each prompt describes what will be lost,
 * and gives the name that the user must type to confirm. A function returns undefined if there is
 * nothing to confirm.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { sizeText } from '../../base/size-text.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { verbOf } from '../../mpc/types.ts';
import { hasIdentity } from '../../node/control-socket/find-socket.ts';
import { type Named, resolveMember } from '../../roster/reference.ts';
import type { RosterResponse, StatusResponse } from '../../schemas/schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Prompt } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { nameLookup } from '../terminal/host-names.ts';
import { visible, visibleLines } from '../terminal/text.ts';
import { lostFilesText } from './content/unreadable.ts';
import { riskText } from './departure.ts';
import { fetchUsageText } from './texts/key-usage.ts';

/** Each report searches the audit logs, so a host's removal shows only this many. */
const USAGE_REPORTS = 5;
/** Bounds one host's report, which could otherwise bury those of the others. */
const REPORT_CHARS = 8_000;

const fetchRoster = (client: ControlClient): Promise<RosterResponse> =>
  client.invoke('GET /v1/roster');

const fetchKey = (client: ControlClient, name: string): Promise<KeyView> =>
  client.invoke('GET /v1/keys/{name}', { path: { name } });

/**
 * Lists the keys of which a host holds a share, such as `release (2 of 3 sign)`, and those that
 * cannot sign without it, with what depends on them.
 * @param hostName how the prompt refers to the host.
 */
async function sharesOf(client: ControlClient, peerId: string, hostName: string): Promise<string> {
  const keys = await client.invoke('GET /v1/keys');
  const { members } = await fetchRoster(client);
  const remaining = new Set(
    members.map((member) => member.peerId).filter((peer) => peer !== peerId),
  );
  const held = keys.filter(
    ({ status, parties }) =>
      status !== 'retired' && parties.some((party) => party.peerId === peerId),
  );
  if (held.length === 0) {
    // No host can tell what is on another's disk, least of all after a restore without it.
    const old =
      'If it was one before a restore, recovery or reshare that it missed, its disk still has\n' +
      'those shares. Erase the disk once you need no files from it, because a threshold of old\nshares reveals a key.\n';
    return `The host is not a current holder of any key.\n${keys.length === 0 ? '' : old}`;
  }
  const list = held.map(
    ({ name, threshold, parties }) => `${visible(name)} (${threshold} of ${parties.length})`,
  );
  const dead = held.filter(
    ({ threshold, parties }) =>
      parties.filter((one) => remaining.has(one.peerId)).length < threshold,
  );
  const usages = await Promise.all(
    dead.slice(0, USAGE_REPORTS).map((key) => fetchUsageText(client, key)),
  );
  const losses = dead.map(
    ({ name, suite }, i) =>
      `Key ${visible(name)} will no longer be able to ${verbOf(suite)} without ${hostName}.\n` +
      (usages[i] ?? ''),
  );
  return `These keys will lose a holder: ${list.join(', ')}.\n${losses.join('')}`;
}

/** The prompt for `leave`. */
export async function leavePrompt(client: ControlClient, force?: boolean): Promise<Prompt> {
  const { peerId, cluster } = (await client.invoke('GET /v1/status')) as StatusResponse;
  const text =
    `This host will leave cluster ${cluster} and will need a new invitation to rejoin.\n` +
    (await lossesOf(client, peerId, 'this host', force));
  return { text, subject: 'cluster', names: [cluster] };
}

const lossesOf = async (
  client: ControlClient,
  peerId: string,
  hostName: string,
  force: boolean | undefined,
): Promise<string> =>
  (await sharesOf(client, peerId, hostName)) +
  (await lostFilesText(client, [peerId])) +
  (await riskText(client, [peerId], force));

function removalPrompt(members: readonly Named[], peerId: string, losses: string): Prompt {
  const hostName = nameLookup(members)(peerId);
  const { name = peerId, formerName = name } = members.find((one) => one.peerId === peerId) ?? {};
  const end = `..${peerId.slice(-6)}`;
  const isUnique = hostName === name;
  const label =
    formerName === name ? hostName : `${hostName}, which joined as ${visible(formerName)},`;
  const text =
    `${label} will be removed from the cluster and will need a new invitation to rejoin.\n` +
    losses +
    (isUnique ? '' : `Use ${end} as the name of the host.\n`);
  // The host must not be able to invalidate `--yes NAME` by renaming itself.
  return {
    text,
    subject: 'host',
    names: [isUnique ? hostName : end, name, formerName, end, peerId],
  };
}

/** The prompt for `roster remove`. */
export async function removePrompt(
  client: ControlClient,
  who: string,
  force?: boolean,
): Promise<Prompt> {
  const { members } = await fetchRoster(client);
  const peerId = resolveMember(members, who);
  const losses = await lossesOf(client, peerId, nameLookup(members)(peerId), force);
  return removalPrompt(members, peerId, losses);
}

/**
 * The prompt for an administrator's `roster remove`. It asks the witnesses other than the host in
 * question, and shows each report if they differ. A failure does not prevent the removal.
 */
export async function witnessedRemovePrompt(
  context: Context,
  client: ControlClient,
  peerId: string,
  force?: boolean,
): Promise<Prompt> {
  const { bestEffortRead, confirmedNames } = await import('../terminal/remote.ts');
  const members = await confirmedNames(client);
  const read = async (host: ControlClient): Promise<{ from: string; text: string }> => {
    if (host !== client && host.peerId === peerId)
      throw new BzzzError('DAEMON_UNREACHABLE', `${host.name} was not asked`);
    return {
      from: host.name,
      text: await lossesOf(host, peerId, nameLookup(members)(peerId), force),
    };
  };
  const quoted = ({ from, text }: Awaited<ReturnType<typeof read>>): string =>
    `According to ${from}:\n${text.slice(0, REPORT_CHARS).trimEnd().replaceAll(/^/gm, '  ')}\n`;
  const losses = await bestEffortRead(client, read, ({ text }) => text).then(
    ({ responses, isConfirmed }) =>
      isConfirmed ? responses[0].text : responses.map(quoted).join(''),
    (thrown: unknown) => {
      if (context.signal.aborted) throw thrown;
      return `Cannot check for keys and files that depend on the host: ${visible(errorText(thrown))}.\n`;
    },
  );
  return removalPrompt(members, peerId, visibleLines(losses));
}

/** The prompt for `session approve`, if the change retires the key or removes this host's share. */
export async function approvePrompt(
  client: ControlClient,
  id: string,
): Promise<(Prompt & { readonly retires?: true }) | undefined> {
  const { change, keyId } = await client.invoke('GET /v1/sessions/{id}', { path: { id } });
  if (change?.state !== 'open') return undefined;
  const { key, before, after, needs } = change;
  const names: Prompt['names'] = keyId === undefined ? [key] : [key, keyId];
  if (after === null) {
    const view = await fetchKey(client, keyId ?? key);
    const when = needs > 1 ? `Once ${needs} operators, including you, approve` : 'If you approve';
    const text =
      `${when}, key ${visible(key)} will be retired on all hosts.\n` +
      `A retired key cannot ${verbOf(view.suite)} and its name cannot be reused. This cannot be undone.\n` +
      (await fetchUsageText(client, view));
    return { text, subject: 'key', names, retires: true };
  }
  const { peerId } = (await client.invoke('GET /v1/status')) as StatusResponse;
  const holds = ({ parties }: typeof before): boolean =>
    parties.some((party) => party.peerId === peerId);
  if (!holds(before) || holds(after)) return undefined;
  return { text: `This host will lose its share of key ${visible(key)}.\n`, subject: 'key', names };
}

/** The prompt for `key reshare`, if it removes any holders. */
export async function resharePrompt(
  client: ControlClient,
  who: string,
  next: readonly string[],
): Promise<Prompt | undefined> {
  const { name, keyId, parties } = await fetchKey(client, who);
  const { members } = await fetchRoster(client);
  const remaining = new Set(next.map((peer) => resolveMember(members, peer)));
  const out = parties.filter(({ peerId }) => !remaining.has(peerId));
  if (out.length === 0) return undefined;
  const list = out.map(({ peerId }) => nameLookup(members)(peerId)).join(', ');
  const text = `These holders of key ${visible(name)} will lose their shares: ${list}.\n`;
  return { text, subject: 'key', names: [name, keyId] };
}

/** The prompt for `rm` of large content, which is named by its pin (content hash). */
export async function unpinPrompt(
  client: ControlClient,
  what: string,
): Promise<Prompt | undefined> {
  const all = await client.invoke('GET /v1/records/contents');
  const found = all.find(({ pin }) => what.includes(pin));
  // Unknown content needs no prompt: the daemon will report the error.
  if (found === undefined) return undefined;
  const { pin, size, holders } = found;
  const end = pin.slice(-6);
  const text =
    `This will permanently delete ${sizeText(size)} from ${counted(holders.length, 'host')}.\n` +
    'Any other host that uploaded the same content keeps its copy.\n' +
    `The name to confirm is the end of the content hash: ${end}\n`;
  return { text, subject: 'content', names: [end, pin, what] };
}

/** The prompt for `restore --force`, if the data directory already has a node's identity key. */
export async function restorePrompt(dataDir: string, cluster: string): Promise<Prompt | undefined> {
  if (!(await hasIdentity(dataDir))) return undefined;
  const text =
    `${visible(dataDir)} already contains a host identity. The existing data will be moved aside\n` +
    `and replaced with the backup from cluster ${cluster}.\n`;
  return { text, subject: 'cluster', names: [cluster] };
}
