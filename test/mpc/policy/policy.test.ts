/** Tests the admission checks for session proposals, and the join tokens that accompany them. */
import { beforeAll, describe, expect, it } from 'vitest';
import type {
  ClusterId,
  Epoch,
  KeyId,
  Millis,
  PeerId,
  SessionId,
  Term,
} from '../../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import {
  openJoinToken,
  signJoinToken,
  TOKEN_BYTES,
  TokenLedger,
} from '../../../src/mpc/join-token.ts';
import {
  checkKeygen,
  checkMessage,
  checkRequester,
  checkSigning,
  type PolicyContext,
} from '../../../src/mpc/policy/policy.ts';
import { checkItems, hashRequest } from '../../../src/mpc/policy/request.ts';
import type { KeygenProposal, KeyInfo, Party, SignProposal } from '../../../src/mpc/types.ts';
import type { Member, Role, RosterView } from '../../../src/roster/types.ts';
import { testRandom, testSigner } from '../../support/world.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
const message = utf8Bytes('release 1.0');
const keyId = '01'.repeat(32) as KeyId;
let signers: Signer[];
let peers: PeerId[];
let context: PolicyContext;
let keygen: KeygenProposal;
let sign: SignProposal;
let key: KeyInfo;

const view = (members: readonly (readonly [PeerId, Role])[]): RosterView => {
  const map = new Map(
    members.map(([peerId, role]): [PeerId, Member] => [
      peerId,
      { peerId, role, voter: false, noVoter: false, since: 0 as Epoch },
    ]),
  );
  return {
    clusterId,
    clusterName: 'lab',
    tag: 'tag',
    founder: members[0]![0],
    epoch: 1 as Epoch,
    term: 0 as Term,
    head: new Uint8Array(32),
    members: map,
    voters: [],
    recoveries: [],
    formerMembers: new Map(),
    statusOf: (peer) => (map.has(peer) ? 'member' : 'stranger'),
  };
};

beforeAll(async () => {
  signers = await Promise.all(['a', 'b', 'c', 'd'].map(testSigner));
  peers = signers.map((s) => s.peerId);
  const [a, b, c, d] = peers as [PeerId, PeerId, PeerId, PeerId];
  context = {
    self: a,
    roster: view([
      [a, 'persistent'],
      [b, 'persistent'],
      [c, 'persistent'],
      [d, 'observer'],
    ]),
    draining: false,
    running: [],
    hasKeyCapacity: () => true,
    wallMs: 0,
    suites: new Set(['ed25519']),
  };
  const base = {
    v: 1 as const,
    clusterId,
    proposer: b,
    rosterEpoch: 1 as Epoch,
    ttlMs: 60_000,
    nonce: new Uint8Array(16),
    suite: 'ed25519' as const,
    threshold: 2,
    purpose: 'releases',
  };
  const parties = [a, b, c].map(
    (peerId, i): Party => ({ peerId, index: i + 1, role: 'persistent' }),
  );
  keygen = {
    ...base,
    kind: 'keygen',
    name: 'release',
    parties,
    requesters: [...peers.slice(0, 3)].sort(),
    policy: 'auto',
  };
  sign = {
    ...base,
    v: 2,
    kind: 'sign',
    keyId,
    keyEpoch: 0,
    items: [{ messageHash: sha256(message) }],
    detailsHash: new Uint8Array(32),
    fresh: false,
  };
  key = {
    keyId,
    name: 'release',
    suite: 'ed25519',
    threshold: 2,
    parties,
    groupKey: new Uint8Array(32),
    commitments: [],
    verifyingShares: [],
    purpose: 'releases',
    requesters: keygen.requesters,
    policy: 'auto',
    epoch: 0,
    sid: '05'.repeat(32) as SessionId,
  };
});

const free = () => false;
const code = (code: string) => expect.objectContaining({ code });

describe('session capacity', () => {
  const running = (sessions: readonly (readonly [PeerId, number])[]) => ({
    ...context,
    running: sessions.flatMap(([proposer, many]) =>
      Array.from({ length: many }, () => ({ proposer, bytes: 0 })),
    ),
  });

  it('gives a flooding member at most half of the slots, so that others are still admitted', () => {
    const [a, b, c] = peers as [PeerId, PeerId, PeerId];
    const flooded = running([[b, 128]]);
    expect(() => checkKeygen(keygen, running([[b, 127]]), free)).not.toThrow();
    expect(() => checkKeygen(keygen, flooded, free)).toThrow(code('BUSY'));
    expect(() => checkKeygen({ ...keygen, proposer: c }, flooded, free)).not.toThrow();
    const crowded = running([
      [b, 128],
      [c, 64],
      [a, 63],
    ]);
    expect(() => checkKeygen({ ...keygen, proposer: a }, crowded, free)).not.toThrow();
  });
});

it('a flooding member gets at most half of the memory budget for messages', () => {
  const [a, b, c] = peers as [PeerId, PeerId, PeerId];
  const full = Array.from({ length: 32 }, () => ({ proposer: b, bytes: 1_048_576 }));
  const by = (proposer: PeerId, running = full) => {
    return () => checkSigning({ ...sign, proposer }, key, { ...context, running }, message.length);
  };
  expect(by(b, full.slice(1))).not.toThrow();
  expect(by(b)).toThrow(code('BUSY'));
  for (const other of [a, c]) expect(by(other)).not.toThrow();
  // A session without a message is still admitted.
  expect(() => checkKeygen(keygen, { ...context, running: full }, free)).not.toThrow();
});

describe('policy for a new key', () => {
  it('accepts a proposal that follows the rules', () => {
    expect(() => checkKeygen(keygen, context, free)).not.toThrow();
  });

  it("refuses each violation with a specific error, regardless of the proposer's own checks", () => {
    const [a, b, c, d] = peers as [PeerId, PeerId, PeerId, PeerId];
    const cases: [string, Partial<KeygenProposal>, Partial<PolicyContext>, string][] = [
      ['proposer not a member', { proposer: 'x' as PeerId }, {}, 'NOT_A_MEMBER'],
      [
        'malformed rules',
        { allow: [{ form: 'jws', limits: [['aud', 'a,b']] }] },
        {},
        'BAD_REQUEST',
      ],
      ['draining', {}, { draining: true }, 'DRAINING'],
      ['too many sessions', {}, { running: Array(256).fill({ proposer: 'x', bytes: 0 }) }, 'BUSY'],
      ['too many keys', {}, { hasKeyCapacity: () => false }, 'TOO_LARGE'],
      ['unknown suite', { suite: 'secp256k1-tr' }, {}, 'UNSUPPORTED_SUITE'],
      ['not a party', {}, { self: d }, 'REFUSED_BY_POLICY'],
      [
        'party unknown to the roster',
        {
          parties: [
            ...keygen.parties.slice(0, 2),
            { peerId: 'x' as PeerId, index: 3, role: 'persistent' },
          ],
        },
        {},
        'NOT_A_MEMBER',
      ],
      [
        'observer listed as persistent',
        { parties: [...keygen.parties.slice(0, 2), { peerId: d, index: 3, role: 'persistent' }] },
        {},
        'REFUSED_BY_POLICY',
      ],
      [
        'too few persistent parties without the ephemeral flag',
        {
          parties: keygen.parties.map((one, i) => ({
            ...one,
            role: i === 0 ? ('persistent' as const) : ('delegate' as const),
          })),
        },
        {
          roster: view([
            [a, 'persistent'],
            [b, 'delegate'],
            [c, 'delegate'],
          ]),
        },
        'REFUSED_BY_POLICY',
      ],
    ];
    for (const [what, change, world, expected] of cases) {
      const proposal = { ...keygen, ...change };
      expect(() => checkKeygen(proposal, { ...context, ...world }, free), what).toThrow(
        code(expected),
      );
    }
    expect(() => checkKeygen(keygen, context, (name) => name === 'release')).toThrow(
      code('CONFLICT'),
    );
  });
});

describe('policy for a signature', () => {
  /** Runs a holder's checks of a proposal and its messages. */
  function check(proposal: SignProposal, held = key, messages = [message], state = context): void {
    checkSigning(proposal, held, state, Buffer.concat(messages).length);
    const requests = messages.map((one) => hashRequest(held, { message: one }, clusterId));
    checkItems(proposal, requests);
    for (const request of requests) checkMessage(held, request, state.wallMs, 'lab');
  }
  const listing = (...messages: Uint8Array[]): SignProposal => ({
    ...sign,
    items: messages.map((one) => ({ messageHash: sha256(one) })),
  });

  it('accepts a proposal that follows the rules', () => {
    expect(() => check(sign)).not.toThrow();
  });

  it('suggests commands to a host that is not a requester', () => {
    const asked = (): void => checkRequester({ ...key, name: 'release' }, peers[3]!);
    const hint = expect.stringMatching(/`bzzz key show release`.*`bzzz key rules release /);
    expect(asked).toThrow(expect.objectContaining({ code: 'REFUSED_BY_POLICY', hint }));
  });

  it('S2: refuses a proposal that does not match the key or the message', () => {
    const cases: [string, SignProposal, string][] = [
      ['requester', { ...sign, proposer: peers[3]! }, 'REFUSED_BY_POLICY'],
      ['purpose', { ...sign, purpose: 'payments' }, 'REFUSED_BY_POLICY'],
      ['suite', { ...sign, suite: 'secp256k1-tr' }, 'UNSUPPORTED_SUITE'],
      ['threshold', { ...sign, threshold: 3 }, 'BAD_MESSAGE'],
      ['key epoch', { ...sign, keyEpoch: 1 }, 'BAD_MESSAGE'],
      ['key id', { ...sign, keyId: '09'.repeat(32) as KeyId }, 'BAD_MESSAGE'],
      ['message hash', listing(new Uint8Array(32)), 'BAD_MESSAGE'],
      ['proposer', { ...sign, proposer: 'x' as PeerId }, 'NOT_A_MEMBER'],
    ];
    for (const [what, proposal, expected] of cases) {
      expect(() => check(proposal), what).toThrow(code(expected));
    }
    expect(() => check(sign, key, [utf8Bytes('release 1.1')])).toThrow(
      /does not match the hash in the signing request/,
    );
    const big = new Uint8Array(1_048_577);
    expect(() => check(listing(big), key, [big])).toThrow(code('TOO_LARGE'));
  });

  it('S2: needs each listed message once, and in its position', () => {
    const other = utf8Bytes('release 1.1');
    check(listing(message, other), key, [message, other]);
    for (const messages of [
      [message],
      [other, message],
      [message, message],
      [message, other, other],
    ])
      expect(() => check(listing(message, other), key, messages)).toThrow('does not match');
    expect(() => check(listing(message, message), key, [message, message])).toThrow(
      'listed more than once',
    );
  });

  it('refuses every message if the key allows only an unknown format', () => {
    const strict = { ...key, allow: [{ form: 'release', limits: [] }] };
    expect(() => check(sign, strict)).toThrow(code('REFUSED_BY_POLICY'));
  });

  it("refuses a supported suite that is not the key's suite", () => {
    const both = { ...context, suites: new Set(['ed25519', 'secp256k1-tr']) };
    expect(() => check({ ...sign, suite: 'secp256k1-tr' }, key, [message], both)).toThrow(
      code('BAD_MESSAGE'),
    );
  });
});

describe('join token', () => {
  const sid = '07'.repeat(32) as SessionId;
  const random = testRandom('token');
  const make = (party: Party, signer = signers[1]!, id = sid) =>
    signJoinToken(clusterId, id, [party], 1_000, { signer, random });
  const expected = (party: Party) => ({ clusterId, sid, proposer: peers[1]!, party });
  const reason = (text: string) =>
    expect.objectContaining({ details: expect.objectContaining({ reason: text }) });
  const at = (ms: number) => ms as Millis;

  it('is bound to its session, proposer, peer and identifier, with a specific error for each', () => {
    const [one, two] = keygen.parties as [Party, Party];
    expect(openJoinToken(make(one), expected(one))).toMatchObject({ sid });
    const both = signJoinToken(clusterId, sid, [one, two], 1_000, { signer: signers[1]!, random });
    for (const participant of [one, two])
      expect(openJoinToken(both, expected(participant))).toMatchObject({ sid });
    expect(() => openJoinToken(make(two), expected(one))).toThrow(reason('wrong-peer'));
    expect(() => openJoinToken(make({ ...one, index: 2 }), expected(one))).toThrow(
      reason('wrong-peer'),
    );
    const other = '08'.repeat(32) as SessionId;
    expect(() => openJoinToken(make(one, signers[1]!, other), expected(one))).toThrow(
      reason('other-session'),
    );
    expect(() => openJoinToken(make(one, signers[2]!), expected(one))).toThrow(
      reason('wrong-proposer'),
    );
    const elsewhere = { ...expected(one), clusterId: 'cd'.repeat(32) as ClusterId };
    expect(() => openJoinToken(make(one), elsewhere)).toThrow(code('BAD_MESSAGE'));
    expect(() => openJoinToken(new Uint8Array(TOKEN_BYTES + 1), expected(one))).toThrow(
      code('BAD_MESSAGE'),
    );
  });

  it('can be redeemed once, and a second token for the same identifier is rejected', () => {
    const one = keygen.parties[0]!;
    const ledger = new TokenLedger();
    ledger.redeem(openJoinToken(make(one), expected(one)), at(0));
    expect(() => ledger.redeem(openJoinToken(make(one), expected(one)), at(1))).toThrow(
      reason('reused'),
    );
  });

  it("expires on the receiver's monotonic clock, counted from first receipt", () => {
    const one = keygen.parties[0]!;
    const ledger = new TokenLedger();
    const token = openJoinToken(make(one), expected(one));
    for (const ms of [5_000, 5_900]) {
      ledger.redeem(token, at(ms));
      ledger.release(token.sid);
    }
    expect(() => ledger.redeem(token, at(6_000))).toThrow(reason('expired'));
    expect(() => ledger.redeem(token, at(5_999))).not.toThrow();
  });

  it('can list all participants of the largest reshare', () => {
    const participants = Array.from({ length: 2 * LIMITS.parties }, (_, i) => ({
      peerId: peers[1]!,
      index: i + 1,
    }));
    const token = signJoinToken(clusterId, sid, participants, 1_000, {
      signer: signers[1]!,
      random,
    });
    expect(
      openJoinToken(token, { ...expected(keygen.parties[0]!), party: participants.at(-1)! }),
    ).toMatchObject({ sid });
  });

  it('remembers a bounded number of sessions', () => {
    const one = keygen.parties[0]!;
    const ledger = new TokenLedger();
    const token = openJoinToken(make(one), expected(one));
    ledger.redeem(token, at(0));
    for (let i = 0; i < 2_000; i++) {
      const jti = new Uint8Array(16);
      new DataView(jti.buffer).setUint32(0, i + 1);
      ledger.redeem({ ...token, jti, sid: i.toString(16).padStart(64, '0') as SessionId }, at(0));
    }
    expect(() => ledger.redeem(token, at(1))).not.toThrow();
  });
});
