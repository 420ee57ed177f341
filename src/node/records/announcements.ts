/**
 * Exposes each member's latest announcement as a read-only record at
 * `ucxl://n-…:node@<cluster>:registry/self`. An announcement is the signed message in which a
 * member publishes its addresses and state. Announcements are not stored in the DHT, but
 * looked up on the hosts that received them.
 * @module
 */
import type { ClusterId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import type { Backend } from '../../base/switch.ts';
import { verifyAnnouncement } from '../../net/announcement.ts';
import type {
  AnnouncementLookup,
  LookupLevel,
  LookupResult,
} from '../../net/announcement-lookup.ts';
import type { RosterService } from '../../roster/service.ts';
import { type Address, type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { selfAgent } from '../../ucxl/agents.ts';
import { streamOf } from '../../ucxl/content.ts';
import type { HeadKind } from '../../ucxl/kinds.ts';
import { matchesPattern } from '../../ucxl/pattern.ts';
import { parseProtocolAddress, registryAddress } from '../../ucxl/protocol-addresses.ts';
import { verifyBody } from '../../ucxl/records.ts';
import type { Opened } from '../../ucxl/resolver.ts';
import { notFound, selectReplica } from '../../ucxl/select.ts';

const ANNOUNCEMENT_TYPE = 'application/vnd.bzzz.announcement+cbor';

/**
 * The record kind for announcements. It is self-certifying: the address's first part (`agent`,
 * written `n-…`) is a hash of the signing key.
 */
export function announcementKind(clusterId: ClusterId, cluster: string): HeadKind {
  return {
    name: 'announcement',
    cardinality: 'newest',
    maxBytes: LIMITS.announcementBytes,
    matches(address) {
      const parsed = parseProtocolAddress(address);
      return parsed?.record === 'registry' && parsed.cluster === cluster;
    },
    verify(address, bytes) {
      const { peerId } = verifyAnnouncement(clusterId, bytes);
      if (!this.matches(address) || address.agent !== selfAgent(peerId)) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${series(address)} is not the announcement address of ${peerId}`,
        );
      }
      return { writer: peerId, type: ANNOUNCEMENT_TYPE };
    },
    order(bytes) {
      const { boot, seq } = verifyAnnouncement(clusterId, bytes);
      return [boot, seq];
    },
  };
}

/** An announcement that matches a search pattern. `pin` is the hash of its bytes. */
export interface FoundAnnouncement {
  readonly address: string;
  readonly pin: string;
  readonly writer: string;
  readonly time: string;
}

export interface AnnouncementsDeps {
  readonly kind: HeadKind;
  readonly lookup: Pick<AnnouncementLookup, 'find' | 'known'>;
  readonly roster: Pick<RosterService, 'view' | 'self'>;
  readonly clock: Clock;
}

const SEARCH_SCOPE: Readonly<Record<Backend, LookupLevel>> = {
  mock: 'local',
  real: 'quorum',
  hybrid: 'fresh',
};

export class Announcements {
  readonly #deps: AnnouncementsDeps;

  constructor(deps: AnnouncementsDeps) {
    this.#deps = deps;
  }

  /**
   * Whether the address refers to an announcement. An address that selects content by its hash (a
   * pin) does not count, because that content can be anything.
   */
  has(address: ConcreteAddress): boolean {
    return address.temporal.form !== 'pin' && this.#deps.kind.matches(address);
  }

  /**
   * Looks up an announcement. In the result, `time` is when it was last known to be current, by
   * this host's clock. `stale` means that it has expired and no newer one was found.
   * @throws NOT_FOUND if none of the queried hosts has it; TEMPORAL_OUT_OF_RANGE; NO_QUORUM.
   */
  async open(address: ConcreteAddress, backend: Backend): Promise<Opened> {
    const { kind, lookup, roster } = this.#deps;
    const peer = [...roster.view.members.keys()].find((one) => selfAgent(one) === address.agent);
    if (peer === undefined)
      throw notFound(address, `${address.agent} is not a member of the cluster`);
    const found = await lookup.find(peer, SEARCH_SCOPE[backend]);
    if (found === undefined)
      throw notFound(address, 'none of the reachable hosts has an announcement from that host');
    const replica = verifyBody(kind, address, found.entry.signed);
    selectReplica(address, [replica], kind);
    const { self } = roster;
    return {
      address: format({ ...address, fragment: '' }),
      version: null,
      pin: replica.pin,
      type: replica.type,
      size: replica.bytes.length,
      writer: replica.writer,
      time: this.#time(found),
      source: peer === self ? 'local' : found.holder === self ? 'cache' : 'sync',
      stale: found.isExpired,
      holders: [found.holder],
      read: () => streamOf(new Uint8Array(replica.bytes)),
    };
  }

  /** Lists the matching announcements that this host has received, including its own. */
  find(wanted: Address): readonly FoundAnnouncement[] {
    const { lookup, roster } = this.#deps;
    return lookup.known().flatMap((found) => {
      const { announcement, signed } = found.entry;
      const address = registryAddress(roster.view.clusterName, announcement.peerId);
      if (!matchesPattern(wanted, address)) return [];
      // The announcement was verified when it was received.
      const pin = contentPin(signed);
      const writer = announcement.peerId;
      return [{ address: series(address), pin, writer, time: this.#time(found) }];
    });
  }

  #time({ entry }: LookupResult): string {
    const { clock } = this.#deps;
    return new Date(clock.wallMs() - (clock.now() - entry.currentAt)).toISOString();
  }
}
