/**
 * Decodes the built-in records for `resolve`, after the resolver has verified them.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { contentPin } from '../../base/codec.ts';
import { openLeaderHead } from '../../election/record/head.ts';
import type { ResultResponse } from '../../mpc/api/responses.ts';
import { verifyCertificate } from '../../mpc/certificate/certificate.ts';
import { openProposal } from '../../mpc/proposal.ts';
import { openResult, RESULT_TYPE } from '../../mpc/protocols/sign/machine/result.ts';
import type { Party } from '../../mpc/service/party.ts';
import { openEvents } from '../../mpc/sessions/events-kind.ts';
import { verifyAnnouncement } from '../../net/announcement.ts';
import { decodeEntry } from '../../roster/entry.ts';
import type { RosterService } from '../../roster/service.ts';
import type { ResolveResponse } from '../../schemas/schemas.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import { readAll, streamOf } from '../../ucxl/content.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { type ProtocolAddress, parseProtocolAddress } from '../../ucxl/protocol-addresses.ts';
import type { Opened } from '../../ucxl/resolver.ts';
import { asResultAddress } from '../../ucxl/result-address.ts';
import type { Records } from './records.ts';
import { findResult, noResult } from './results.ts';

interface Deps {
  readonly records: Records;
  readonly roster: Pick<RosterService, 'chain' | 'self'>;
  readonly party: Pick<Party, 'results'>;
}

export class BuiltInRecords {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns nothing for a file, or for content that is read by its hash. */
  async describe(found: Opened): Promise<Pick<ResolveResponse, 'kind' | 'fields'>> {
    const known = parseProtocolAddress(parseConcrete(found.address));
    if (known?.cluster !== this.#deps.roster.chain.genesis.name || found.writer === null) return {};
    const fields = await this.#decode(
      known,
      found.address,
      await readAll(found.read(), found.size),
    );
    return { kind: known.record, ...(fields && { fields: jsonFields(fields) }) };
  }

  /**
   * A holder can publish a false signature, so this replaces the resolver's choice among the records
   * of a result with the one that `findResult` chooses. It returns any other record unchanged.
   * @throws NOT_FOUND if every record is false; the errors of the store.
   */
  async checked(found: Opened): Promise<Opened> {
    const { records, party } = this.#deps;
    const target = found.writer === null ? undefined : asResultAddress(found.address);
    if (target === undefined) return found;
    const bytes = await readAll(found.read(), found.size);
    const result =
      (await party.results.read(target, [bytes])) ??
      (await findResult(records, party.results, target));
    if (result === undefined) throw noResult(target);
    return result.record === toHex(bytes) ? found : this.#open(result);
  }

  /** Opens a result that is in this host's memory, but may not have reached the DHT yet. */
  async unpublished(text: string): Promise<Opened | undefined> {
    const { party, roster } = this.#deps;
    const target = asResultAddress(text);
    const found =
      target?.cluster === roster.chain.genesis.name && (await party.results.read(target, []));
    return found ? this.#open(found) : undefined;
  }

  #open(found: ResultResponse): Opened {
    const { roster } = this.#deps;
    const bytes = new Uint8Array(Buffer.from(found.record, 'hex'));
    return {
      address: found.address,
      version: null,
      pin: contentPin(bytes),
      type: RESULT_TYPE,
      size: bytes.length,
      writer: openResult(bytes, roster.chain.genesis.clusterId).author,
      time: null,
      source: 'cache',
      stale: false,
      holders: [roster.self],
      read: () => streamOf(bytes),
    };
  }

  async #decode(
    known: ProtocolAddress,
    address: string,
    bytes: Uint8Array,
  ): Promise<object | undefined> {
    const { party, roster } = this.#deps;
    const { clusterId, name, founder, founderName, policy } = roster.chain.genesis;
    switch (known.record) {
      case 'result': {
        const target = asResultAddress(address);
        return target && party.results.read(target, [bytes]);
      }
      case 'certificate': {
        const key = verifyCertificate(bytes, clusterId).keyInfo;
        const { name, keyId, suite, threshold, epoch, requesters, purpose, policy } = key;
        const { limits, allow, guard, imported, sid: sessionId } = key;
        const publicKey = suiteOf(suite).publicKeyBytes(key.groupKey);
        const holders = key.parties.map(({ peerId }) => peerId);
        const rules = { requesters, purpose, policy, limits, allow, guard };
        return {
          name,
          keyId,
          suite,
          publicKey,
          threshold,
          holders,
          epoch,
          sessionId,
          imported,
          ...rules,
        };
      }
      case 'proposal':
        return { sessionId: known.sessionId, ...openProposal(bytes, clusterId).proposal };
      case 'events': {
        const { sid, author, events } = openEvents(bytes, clusterId);
        return { sessionId: sid, author, events: events.map(({ event }) => event) };
      }
      case 'membership': {
        if (known.epoch === 0) return { epoch: 0, clusterId, name, founder, founderName, policy };
        const { body, hash } = decodeEntry(clusterId, bytes);
        const { epoch, term, change, prev } = body;
        return { epoch, term, change, hash, prev };
      }
      case 'leader': {
        const { leader, term, epoch, voters } = openLeaderHead(bytes, roster.chain).verified;
        return { leader, term, epoch, voters };
      }
      case 'registry': {
        const { peerId, name, addrs, role, version, load, partyReady, draining, capabilities } =
          verifyAnnouncement(clusterId, bytes);
        return { peerId, name, addrs, role, version, load, partyReady, draining, capabilities };
      }
    }
  }
}

/** Converts bytes to hex, and omits the version of the wire format. */
function jsonFields(fields: object): Record<string, unknown> {
  const toJson = (value: unknown): unknown => {
    if (value instanceof Uint8Array) return toHex(value);
    if (Array.isArray(value)) return value.map(toJson);
    if (typeof value === 'bigint') return String(value);
    return typeof value === 'object' && value !== null ? jsonFields(value) : value;
  };
  const entries = Object.entries(fields).filter(([name]) => name !== 'v');
  return Object.fromEntries(entries.map(([name, value]) => [name, toJson(value)]));
}
