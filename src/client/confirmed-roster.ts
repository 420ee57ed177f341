/**
 * Reads the roster from a login's witnesses. One host could otherwise swap two names, so that an
 * administrator removes the wrong host, or fail the request that precedes its own removal.
 * @module
 */
import { canonicalJson } from '../base/canonical-json.ts';
import { BzzzError } from '../base/errors.ts';
import {
  isPeerId,
  matchesMember,
  type Named,
  resolveCurrentOrFormer,
  resolveMember,
} from '../roster/reference.ts';
import type { HostClient } from './host-client.ts';
import { fieldsOf } from './known-hosts.ts';
import { bestEffortRead, tooFewWitnesses } from './quorum-read.ts';
import type { Routes } from './types.ts';

type Roster = Routes['GET /v1/roster']['result'];

export interface ReportedRoster {
  readonly roster: Roster;
  /** The host that sent it. No other host confirms its term and its pending changes. */
  readonly from: string;
  readonly isConfirmed: boolean;
}

const areTexts = (...values: readonly unknown[]): boolean =>
  values.every((value) => typeof value === 'string');

/** Schemas take longer to load than most commands run. @throws BAD_MESSAGE. */
async function readRoster(host: HostClient): Promise<Roster> {
  const roster = await host.unchecked('GET /v1/roster');
  const { members, removed = [], pending = [], term = 0 } = fieldsOf(roster);
  const areHosts = (list: unknown): boolean =>
    Array.isArray(list) &&
    list
      .map(fieldsOf)
      .every(({ peerId, name = '', formerName = '' }) => areTexts(peerId, name, formerName));
  const isValid =
    areHosts(members) &&
    areHosts(removed) &&
    typeof term === 'number' &&
    Array.isArray(pending) &&
    pending.map(fieldsOf).every(({ text, remedy }) => areTexts(text, remedy));
  if (isValid) return { ...roster, removed, pending } as Roster;
  throw new BzzzError('BAD_MESSAGE', `${host.name} sent an invalid roster`);
}

const factOf = ({ roster }: Pick<ReportedRoster, 'roster'>): string => {
  const { cluster, clusterId, epoch, head, hardened, members, removed } = roster;
  return canonicalJson([cluster, clusterId, epoch, head, hardened, members, removed]);
};

function withAdmittedNames(roster: Roster): Roster {
  const admitted = <Host extends Named>({ formerName, ...host }: Host) => ({
    ...host,
    ...(formerName !== undefined && { name: formerName }),
  });
  const { members, removed } = roster;
  return { ...roster, members: members.map(admitted), removed: removed.map(admitted) };
}

/** @throws the errors of {@link bestEffortRead}. */
export async function confirmedRoster(client: HostClient): Promise<ReportedRoster> {
  const read = async (host: HostClient) => ({ roster: await readRoster(host), from: host.name });
  const { responses, isConfirmed } = await bestEffortRead(client, read, factOf);
  // A host can make the honest ones differ by announcing another name to each.
  const admitted = responses.map((one) => ({ ...one, roster: withAdmittedNames(one.roster) }));
  const facts = admitted.map(factOf);
  const agreed = admitted.find((one, i) => facts.lastIndexOf(factOf(one)) > i);
  return agreed ? { ...agreed, isConfirmed: true } : { ...responses[0], isConfirmed };
}

/** Returns the current and former members as two witnesses name them, or else the link's hosts. */
export async function confirmedNames(client: HostClient): Promise<readonly Named[]> {
  const { roster, isConfirmed } = await confirmedRoster(client);
  if (!isConfirmed) return client.login?.selectableHosts ?? [];
  const { members, removed } = roster;
  return [...members, ...removed.map((host) => ({ ...host, isRemoved: true }))];
}

/**
 * Resolves a name or an abbreviated peer ID as two witnesses do, or else with the user's link. The
 * witnesses need not agree on the rest of the roster.
 * @throws NO_QUORUM; the errors of {@link bestEffortRead} and {@link resolveMember}.
 */
export async function confirmedPeerId(client: HostClient, reference: string): Promise<string> {
  if (isPeerId(reference)) return reference;
  const { responses, isConfirmed } = await bestEffortRead(client, async (host) => {
    const { members, removed } = await readRoster(host);
    return resolveCurrentOrFormer(members, removed, reference);
  });
  if (isConfirmed) return responses[0];
  const linked = client.login?.selectableHosts ?? [];
  if (matchesMember(linked, reference)) return resolveMember(linked, reference);
  throw tooFewWitnesses(client.login);
}
