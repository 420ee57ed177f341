/**
 * Tests the DHT records that publish a key session's proposal and events. Only the author must be
 * able to write each one.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, PeerId, SessionId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { proposalDomain, signProposal } from '../../../src/mpc/proposal.ts';
import {
  type EventData,
  type EventKind,
  eventDomain,
  type OpenedEvent,
  signEvent,
} from '../../../src/mpc/sessions/events.ts';
import { encodeEvents, eventsKind } from '../../../src/mpc/sessions/events-kind.ts';
import { proposalKind } from '../../../src/mpc/sessions/proposal-kind.ts';
import { series, seriesId } from '../../../src/ucxl/address.ts';
import { prepareRecord } from '../../../src/ucxl/locations.ts';
import { recordNamespaces } from '../../../src/ucxl/namespaces.ts';
import { eventsAddress, proposalAddress } from '../../../src/ucxl/protocol-addresses.ts';
import { testSigner } from '../../support/world.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
const sid = '01'.repeat(32) as SessionId;
const otherSid = '02'.repeat(32) as SessionId;
const kinds = [eventsKind(clusterId, 'lab'), proposalKind(clusterId, 'lab')] as const;
const [events, proposals] = kinds;
let ada: Signer;
let ben: Signer;
beforeAll(async () => {
  [ada, ben] = [await testSigner('ada'), await testSigner('ben')];
});

function chain(
  who: Signer,
  said: readonly (readonly [EventKind, EventData?])[],
  of = sid,
): OpenedEvent[] {
  const all: OpenedEvent[] = [];
  for (const [i, [kind, data = {}]] of said.entries()) {
    all.push(signEvent(clusterId, who, of, all.at(-1), { kind, timeMs: 1_000 * i, data }));
  }
  return all;
}
const FAILED = [
  ['joined'],
  ['started'],
  ['failed', { code: 'SESSION_FAILED', message: 'x' }],
] as const;
const at = (who: Signer, of = sid) => eventsAddress('lab', of, who.peerId);

describe("a participant's event record", () => {
  it('is valid at its own address and carries the time of its last event', () => {
    const bytes = encodeEvents(chain(ada, FAILED));
    expect(events.verify(at(ada), bytes)).toEqual({
      writer: ada.peerId,
      type: 'application/vnd.bzzz.session-events+cbor',
      time: '1970-01-01T00:00:02.000Z',
    });
  });

  it('is rejected at the address of another author, session or cluster', () => {
    const bytes = encodeEvents(chain(ada, FAILED));
    const elsewhere = [at(ben), at(ada, otherSid), eventsAddress('den', sid, ada.peerId)];
    for (const address of elsewhere.slice(0, 2)) {
      expect(() => events.verify(address, bytes)).toThrow('is not the address of the report by');
    }
    expect(elsewhere.map((address) => events.matches(address))).toEqual([true, true, false]);
  });

  it('is rejected if another peer signed it, or its events have gaps, mix authors or are unordered', () => {
    const [first, second, third] = chain(ada, FAILED) as [OpenedEvent, OpenedEvent, OpenedEvent];
    const [foreign] = chain(ben, FAILED) as [OpenedEvent];
    const [earlier] = chain(ada, [['proposed']]) as [OpenedEvent];
    const [late] = chain(ada, FAILED, otherSid) as [OpenedEvent];
    const wrong = [[], [second], [first, third], [second, first], [first, first]];
    for (const list of [...wrong, [first, foreign], [earlier, second], [late, second]]) {
      expect(() => events.verify(at(ada), encodeEvents(list))).toThrow();
    }
    const forged = ben.seal(eventDomain(clusterId), encode(first.event));
    expect(() => events.verify(at(ada), encode({ v: 1, events: [forged] }))).toThrow('signed by');
  });

  it('is rejected if any byte is changed', () => {
    const good = encodeEvents(chain(ada, FAILED.slice(0, 1)));
    for (let i = 0; i < good.length; i += 3) {
      const bad = Uint8Array.from(good, (byte, j) => (i === j ? byte ^ 1 : byte));
      expect(() => events.verify(at(ada), bad), `byte ${i}`).toThrow();
    }
  });

  it('fits the longest honest chain and is rejected if it is larger', () => {
    const peers = Array.from({ length: LIMITS.parties }, () => ada.peerId) as PeerId[];
    const end: EventData = {
      code: 'SESSION_FAILED',
      message: 'x'.repeat(512),
      culprits: peers,
      silent: peers,
    };
    const notes = Array.from({ length: 55 }, () => ['note', { what: 'contradiction' }] as const);
    const ends = Array.from({ length: 6 }, () => ['failed', end] as const);
    const longest = encodeEvents(
      chain(ada, [['proposed'], ['joined'], ['started'], ...notes, ...ends]),
    );
    expect(longest.length).toBeLessThanOrEqual(events.maxBytes);
    events.verify(at(ada), longest);
    const large = new Uint8Array(events.maxBytes + 1);
    expect(() => events.verify(at(ada), large)).toThrow('exceeds the limit of');
  });
});

describe('a proposal record', () => {
  const base = () => ({
    ...({ v: 1, clusterId, proposer: ada.peerId, rosterEpoch: 1 as Epoch, ttlMs: 1_000 } as const),
    nonce: new Uint8Array(16),
  });
  const keygen = () =>
    signProposal(
      {
        ...base(),
        ...({ kind: 'keygen', suite: 'ed25519', name: 'release', threshold: 2 } as const),
        ...({ purpose: '', requesters: [ada.peerId], policy: 'auto' } as const),
        parties: [ada.peerId, ben.peerId]
          .sort()
          .map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' as const })),
      },
      ada,
    );

  it('is valid only at the address that contains its hash', () => {
    const { sid: own, envelope } = keygen();
    expect(proposals.verify(proposalAddress('lab', own), envelope).writer).toBe(ada.peerId);
    expect(() => proposals.verify(proposalAddress('lab', sid), envelope)).toThrow(
      'is not the address of session',
    );
    const bad = Uint8Array.from(envelope, (byte, i) => (i === 200 ? byte ^ 1 : byte));
    expect(() => proposals.verify(proposalAddress('lab', own), bad)).toThrow();
  });

  it('is rejected for a signing session', () => {
    const signed = ada.seal(proposalDomain(clusterId), encode({ ...base(), kind: 'sign' }));
    expect(() => proposals.verify(proposalAddress('lab', sid), signed)).toThrow();
  });
});

describe('in the record store', () => {
  const rules = () => ({ kinds, isKnown: (peer: PeerId) => peer === ada.peerId });
  const traces = () => recordNamespaces(rules()).find(({ name }) => name === 't');
  const stored = (who: Signer, length: number): Uint8Array =>
    prepareRecord(rules(), at(who), encodeEvents(chain(who, FAILED.slice(0, length)))).value;
  const suffix = () => seriesId(series(at(ada)));

  it('a longer chain replaces a shorter one, whichever arrives first', () => {
    const [short, long] = [stored(ada, 2), stored(ada, 3)];
    expect(traces()?.merge(suffix(), short, long)).toEqual(long);
    expect(traces()?.merge(suffix(), long, short)).toEqual(long);
  });

  it('an event record is charged to its author and is evictable', () => {
    const value = stored(ada, 3);
    traces()?.validate(suffix(), value);
    // Use a copy, as if the record had been read from disk.
    expect(traces()?.writers?.(suffix(), new Uint8Array(value))).toEqual([ada.peerId]);
    expect(traces()).toMatchObject({ isEvictable: true, isCharged: true });
    expect(() => stored(ben, 3)).toThrow('never a cluster member');
  });
});
