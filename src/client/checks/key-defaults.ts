/**
 * The default holders and threshold of a new key. The client chooses them, so that it can confirm the
 * result (new-key.ts). With a login, the members come from two witnesses.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { MAX_HOLDERS, MIN_HOLDERS } from '../../mpc/composition.ts';
import type { HostClient } from '../host-client.ts';
import { quorumRead } from '../quorum-read.ts';
import { trustedHosts } from './new-key.ts';

/** @throws the errors of {@link quorumRead}. */
export function persistentHosts(client: HostClient): Promise<readonly string[]> {
  const read = async (host: HostClient) =>
    (await host.unchecked('GET /v1/roster')).members
      .flatMap(({ peerId, role }) => (role === 'persistent' ? peerId : []))
      .sort();
  return quorumRead(client, read, (ids) => ids);
}

const NOT_A_MEMBER = ['awaiting-approval', 'not-admitted', 'removed'];

/** @throws NOT_A_MEMBER with the cause that the host's status gives. */
async function requireMember(client: HostClient): Promise<void> {
  // The status only improves the caller's error, so it may be missing.
  const status = await client.unchecked('GET /v1/status').catch(() => undefined);
  const cause = status?.warningDetails.find(({ id }) => NOT_A_MEMBER.includes(id));
  if (cause) throw new BzzzError('NOT_A_MEMBER', cause.text, { hint: cause.remedy });
}

/**
 * Chooses up to five persistent hosts. A login leaves out those that are not in its link, because
 * one voter may have admitted them.
 * @throws BAD_USAGE if there are fewer than three; NOT_A_MEMBER; the errors of {@link quorumRead}.
 */
async function defaultHolders(
  client: HostClient,
): Promise<{ readonly parties: number; readonly participants?: string[] }> {
  const persistent = await persistentHosts(client);
  const trusted = await trustedHosts(client);
  const usable = persistent.filter((id) => trusted?.some(({ peerId }) => peerId === id) ?? true);
  const others = persistent.length - usable.length;
  const omitted = `${counted(others, 'persistent host')} ${others === 1 ? 'is' : 'are'} not in your link`;
  if (usable.length < MIN_HOLDERS) {
    if (client.login === undefined) await requireMember(client);
    throw new BzzzError('BAD_USAGE', '--threshold and --parties are required', {
      why: `the default needs ${MIN_HOLDERS} persistent hosts, and ${others > 0 ? omitted : `the cluster has ${usable.length}`}`,
      hint: `${others > 0 ? 'log in with a new link' : 'add hosts with `bzzz invite`'}, or specify --threshold 2 --parties 2 for a key that needs both of two hosts`,
    });
  }
  const parties = Math.min(usable.length, MAX_HOLDERS);
  // The serving host knows which hosts are online, so it chooses if any of them will do.
  if (trusted === undefined || (others === 0 && usable.length > parties)) return { parties };
  if (others > 0 && parties < MAX_HOLDERS) client.warn(`${omitted}, and will not hold the key`);
  return { parties, participants: usable.slice(0, parties) };
}

interface Size {
  readonly parties?: number;
  readonly participants?: readonly string[];
  readonly composition?: Readonly<Record<string, number>>;
}

/** Returns a majority of the holders, and the default holders if the request names none. */
export async function defaultSize(
  client: HostClient,
  { parties, participants, composition }: Size,
): Promise<{ threshold: number; parties?: number; participants?: string[] }> {
  const majority = (holders: number): number => Math.floor(holders / 2) + 1;
  const given =
    parties ??
    participants?.length ??
    (composition && Object.values(composition).reduce((a, b) => a + b, 0));
  if (given !== undefined) return { threshold: majority(given) };
  const holders = await defaultHolders(client);
  return { ...holders, threshold: majority(holders.parties) };
}
