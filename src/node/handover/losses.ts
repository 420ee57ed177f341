/**
 * What a departure loses: a key's threshold, an encrypted file's last reader, or content. The checks
 * refuse a departure that is not forced, and the report describes a forced one.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { counted, joinNames, truncatedList } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Keyring } from '../../mpc/keys/keyring.ts';
import { lacksShare } from '../../mpc/redundancy/assessment.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { Network } from '../../net/network.ts';
import { majority } from '../../roster/entry.ts';
import type { RosterService } from '../../roster/service.ts';
import type { DataLoss } from '../../schemas/schemas.ts';
import type { Records } from '../records/records.ts';

export interface LossesDeps {
  readonly roster: RosterService;
  readonly network: Network;
  readonly records: Records;
  readonly keyring: Pick<Keyring, 'list'>;
  readonly party: () => Pick<Party, 'redundancy'>;
}

/** Empty if no data is at risk. */
export type LossReport = { readonly loss?: DataLoss };

interface KeyThreshold {
  readonly name: string;
  readonly threshold: number;
  /** Without those that are known to lack their share. */
  readonly holders: readonly PeerId[];
}

/** A check that runs out of time refuses the departure. */
const CHECK_MS = 600_000;
const MAX_FILES = 100;
const MAX_NAMED = 5;

/**
 * The keys that fall below their threshold without the departing hosts, among either the members or
 * the online members. An offline holder may never return, and a reshare needs a threshold too.
 */
export const keysLosingThreshold = (
  keys: readonly KeyThreshold[],
  departing: readonly PeerId[],
  hosts: { readonly members: readonly PeerId[]; readonly online: readonly PeerId[] },
): readonly KeyThreshold[] =>
  keys.filter(({ threshold, holders }) =>
    [hosts.members, hosts.online].some((group) => {
      const before = holders.filter((peer) => group.includes(peer));
      const after = before.filter((peer) => !departing.includes(peer));
      return before.length >= threshold && after.length < threshold;
    }),
  );

export class Losses {
  readonly #deps: LossesDeps;

  constructor(deps: LossesDeps) {
    this.#deps = deps;
  }

  get online(): readonly PeerId[] {
    return [this.#deps.roster.self, ...this.#deps.network.direct.connected()];
  }

  /** @param others the hosts that are departing too. @throws CONFLICT. */
  checkKeys(peer: PeerId, others: readonly PeerId[]): void {
    const { roster, keyring, party } = this.#deps;
    const hosts = { members: [...roster.view.members.keys()], online: this.online };
    const held = keyring.list().flatMap(({ key: { keyId, name, threshold }, retirement }) => {
      const reports = party().redundancy.of(keyId).holders;
      const holders = reports.flatMap((one) => (lacksShare(one) ? [] : one.peerId));
      return retirement === undefined && holders.includes(peer) ? { name, threshold, holders } : [];
    });
    const names = keysLosingThreshold(held, [peer, ...others], hosts).map(({ name }) => name);
    if (names.length === 0) return;
    throw this.refusal(
      [peer, ...others],
      `${counted(names.length, 'key')} would have fewer holders than the threshold: ${truncatedList(names, MAX_NAMED)}`,
      'first start any offline holders, and move each key with `bzzz key reshare` or retire it',
    );
  }

  /**
   * Checks the keys and the readers.
   * @param others returns the hosts that are departing too.
   * @throws CONFLICT.
   */
  async check(peer: PeerId, others: () => readonly PeerId[]): Promise<void> {
    // The first check is instant. The second sees the changes made while the readers were listed.
    this.checkKeys(peer, others());
    await this.#checkReaders(peer, others());
    this.checkKeys(peer, others());
  }

  async #checkReaders(peer: PeerId, others: readonly PeerId[]): Promise<void> {
    const { roster, records, network } = this.#deps;
    const departing = [peer, ...others];
    const { files, outcome } = await records.readers.search(departing, CHECK_MS);
    const own = files.filter(({ readers }) => readers.includes(peer));
    if (own.length > 0) {
      const names = departing.map((one) => network.names.reference(one));
      throw this.refusal(
        departing,
        `${counted(own.length, 'encrypted file')} would have no reader`,
        `list them with \`bzzz ls --only-for ${names.join()}\`, and delete them or store them again for another host`,
      );
    }
    if (outcome === 'unfinished')
      throw this.refusal([peer], 'the search for its encrypted files did not finish', 'try again');
    // If every other member is online, a file whose content cannot be read is lost already.
    const { online } = this;
    const members = [...roster.view.members.keys()];
    if (outcome === 'complete' || members.every((one) => one === peer || online.includes(one)))
      return;
    throw this.refusal(
      [peer],
      'the readers of some encrypted files are unknown, because no online host has their content',
      'start the offline hosts',
    );
  }

  /** For a host that is offline, and so hands nothing over. @throws CONFLICT. */
  async checkContent(peer: PeerId): Promise<void> {
    const { loss } = await this.report([peer], () => false, CHECK_MS);
    if (loss === undefined) return;
    const { count, files, complete, writes } = loss;
    if (count > 0) {
      const addresses = files.slice(0, MAX_NAMED).map(({ address }) => address);
      throw this.refusal(
        [peer],
        `it is offline, and no online host has the content of ${counted(count, 'file')}, such as ${joinNames(addresses)}`,
        'start the offline hosts',
      );
    }
    if (!complete) throw this.refusal([peer], 'the search for its files timed out', 'try again');
    // A recovery has already given up the writes of the hosts that it left out.
    if (writes === 'any' && !this.#deps.roster.view.members.get(peer)?.wasLeftOut) {
      throw this.refusal(
        [peer],
        'a majority of the members is offline or still copying files, so acknowledged writes may be missing',
        'start the offline hosts, and wait until `bzzz peers` shows no learner',
      );
    }
  }

  refusal(departing: readonly PeerId[], why: string, remedy: string): BzzzError {
    const names = departing.map((peer) => this.#deps.network.names.reference(peer));
    return new BzzzError('CONFLICT', `cannot remove ${joinNames(names)} without a loss`, {
      why,
      hint: `${remedy}; to accept the loss, or if the host is stolen or compromised, add --force`,
    });
  }

  /** Searches for the content that only these hosts, or offline ones, have. */
  async report(
    without: readonly PeerId[],
    handsOver: (peer: PeerId) => boolean,
    timeoutMs: number,
  ): Promise<LossReport> {
    const { roster, records } = this.#deps;
    if (without.length === 0) return {};
    const found = await records.lostContent.find({ without, limit: MAX_FILES, timeoutMs });
    const members = new Set([...roster.view.members.keys(), ...without]).size;
    const informed = this.online.filter(
      (peer) => !without.includes(peer) && !this.#isLearner(peer),
    );
    const missesQuorum = members - informed.length >= majority(members);
    const writes = without.every(handsOver) ? 'none' : missesQuorum ? 'any' : 'below-quorum';
    const count = found.lost.count + found.unreachable.count;
    if (count === 0 && found.isComplete && writes === 'none') return {};
    const files = [...found.lost.files, ...found.unreachable.files].slice(0, MAX_FILES);
    return { loss: { count, files, complete: found.isComplete, writes } };
  }

  #isLearner(peer: PeerId): boolean {
    const { roster, records, network } = this.#deps;
    if (peer === roster.self) return records.transfer.isLearner;
    return network.announcer.latest(peer)?.announcement.learner !== undefined;
  }
}
