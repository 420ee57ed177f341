/** Builds one message of each kind that hosts of the first release receive, from fixed values. */
import type { ClusterId, Epoch, KeyId, SessionId, Term } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { signVote } from '../../src/election/machine/vote.ts';
import { encodeMessage as electionMessage } from '../../src/election/wire.ts';
import { signMessage as signKeygenMessage } from '../../src/mpc/protocols/dkg/machine/messages.ts';
import { signMessage as signSigningMessage } from '../../src/mpc/protocols/sign/machine/messages.ts';
import { encodeNonceRequest, signBatch } from '../../src/mpc/protocols/sign/nonces/batch.ts';
import { wire } from '../../src/mpc/runtime/wire.ts';
import { EVENT_KINDS } from '../../src/mpc/sessions/events.ts';
import { Announcer } from '../../src/net/announcer.ts';
import { encodeDirectFrame } from '../../src/net/direct/wire.ts';
import { helloOf } from '../../src/roster/exchange-wire.ts';
import { encodeLeave } from '../../src/roster/join-wire.ts';
import { ada, admit, ben, chainWith, cyd } from '../roster/support.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock } from '../support/world.ts';

const chain = chainWith([admit(ben), admit(cyd)]);
const clusterId: ClusterId = chain.view.clusterId;
const sid = 'ab'.repeat(32) as SessionId;
const keyId = 'cd'.repeat(32) as KeyId;
const bytes = (length: number) => new Uint8Array(length).fill(7);

/** Returns the announcement that a host sends if another member does not support newer fields. */
async function announced(): Promise<Uint8Array> {
  const published: Uint8Array[] = [];
  const state = { partyReady: true, draining: false, suites: ['ed25519'], protocols: ['wire/2'] };
  const announcer = new Announcer(
    {
      boot: 3,
      run: bytes(8),
      version: '0.1.0',
      name: 'host-a',
      state: { ...state, load: 1, term: 2 as Term, configHash: 'ff' },
    },
    {
      signer: ada,
      clock: testClock(),
      log: quietLogger,
      settings: testSettings(),
      roster: () => chain.view,
      direct: {
        send: async () => {},
        request: async () => bytes(0),
        note: () => true,
        handle: () => {},
        onNote: () => {},
        connected: () => [],
        onPeer: () => () => {},
      },
      gossip: { publish: async (_topic, body) => void published.push(body), subscribe: () => {} },
      addrs: () => ['/ip4/192.0.2.1/tcp/4750'],
      onAnnouncement: () => {},
      onDuplicateIdentity: () => {},
      resources: () => ({ freeMemory: 0.5, cpus: 4, load1: 0.25 }),
      supportsNewFields: () => false,
    },
  );
  await announcer.flush({ draining: true });
  await announcer.stop();
  return published[0] ?? bytes(0);
}

/** Returns the encoded messages by name. */
export async function messages(): Promise<Readonly<Record<string, Uint8Array>>> {
  const rosterPosition = { rosterTerm: 1 as Term, epoch: 2 as Epoch };
  const pairs = [{ hiding: bytes(32), binding: bytes(32) }];
  const deps = { clusterId, signer: ada };
  const hello = { kind: 'hello', v: 1, boot: 3, instance: bytes(16), got: null } as const;
  const known = { keyId, epoch: 1, retired: false };
  const refusal = { code: 'REFUSED_BY_POLICY', message: 'no', details: { rule: 'rate' } } as const;
  return {
    announcement: await announced(),
    'direct hello': encodeDirectFrame(hello),
    'direct request': encodeDirectFrame({
      kind: 'request',
      seq: 1,
      id: 2,
      topic: 'mpc/certs',
      body: bytes(3),
    }),
    'roster hello': helloOf(chain),
    leave: encodeLeave(clusterId, ada, { since: 1 as Epoch, have: 2 as Epoch }),
    vote: signVote(clusterId, ada, { term: 2 as Term, epoch: 2 as Epoch, candidate: ben.peerId }),
    beat: electionMessage({ type: 'beat', term: 2 as Term, round: 1, ...rosterPosition }),
    proposal: wire.propose({ proposal: bytes(9), token: bytes(8), message: bytes(7) }),
    refusal: wire.proposeResponse(refusal),
    'session message': wire.message(sid, bytes(9)),
    'certificate question': wire.certsRequest([known]),
    'certificate answer': wire.certsResponse({
      certificates: [bytes(5)],
      retirements: [bytes(4)],
      more: false,
    }),
    news: wire.gossip({ proposals: [bytes(5)], events: [bytes(4)] }),
    'keygen round 1': signKeygenMessage(clusterId, ada, 'round1', {
      v: 1,
      sid,
      commitments: [bytes(32)],
      proof: bytes(64),
    }),
    'signing share': signSigningMessage(
      sid,
      { kind: 'share', attempt: bytes(32), share: bytes(32) },
      deps,
    ),
    'signing refusal': signSigningMessage(
      sid,
      { kind: 'refuse', code: 'DRAINING', reason: 'stops' },
      deps,
    ),
    'nonce question': encodeNonceRequest({ keyId, epoch: 1, driverBoot: 3, count: 4 }),
    'nonce batch': signBatch(
      {
        keyId,
        epoch: 1,
        driver: ben.peerId,
        holderBoot: 3,
        first: 1,
        pairs,
      },
      clusterId,
      ada,
    ),
    // Old hosts reject events of any other kind.
    'kinds of session events': encode([...EVENT_KINDS]),
  };
}
