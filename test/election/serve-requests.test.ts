/** Tests how the leader serves other members' requests. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../src/base/brands.ts';
import type { DirectHandler } from '../../src/base/ports.ts';
import { LEADER_TOPICS, leaderWire } from '../../src/election/leader-wire.ts';
import { type ServeDeps, serveLeaderRequests } from '../../src/election/serve-requests.ts';
import { testSigner } from '../support/world.ts';

const [self, voter, member] = (await Promise.all(
  ['self', 'voter', 'member'].map(async (name) => (await testSigner(name)).peerId),
)) as [PeerId, PeerId, PeerId];
const term = 7 as Term;
let handlers: Map<string, DirectHandler>;
let done: string[];

beforeEach(() => {
  handlers = new Map();
  done = [];
  const deps: Omit<ServeDeps, 'roster' | 'propose'> = {
    direct: { handle: (topic, handler) => void handlers.set(topic, handler) },
    leader: () => ({ leader: self, term }) as ReturnType<ServeDeps['leader']>,
    certificate: (of) => (of === term ? Uint8Array.of(1, 2, 3) : undefined),
    history: { records: [{ term, leader: self, since: 0, until: null, trigger: 'closed' }] },
    assertNotOusted: () => {},
    transfer: async () => void done.push('transfer'),
    stepDown: async () => void done.push('step down'),
  };
  const roster = { self, view: { voters: [self, voter] } } as unknown as ServeDeps['roster'];
  serveLeaderRequests({ ...deps, roster, propose: () => Promise.reject(new Error('not asked')) });
});

const ask = async (from: PeerId, topic: string, body: Uint8Array): Promise<Uint8Array> => {
  const response = await handlers.get(topic)?.(from, body);
  if (response === undefined) throw new Error(`no answer to ${topic}`);
  return response;
};

describe('the leader', () => {
  it('accepts transfer and step-down requests only from voters', async () => {
    const transfer = leaderWire.transfer.encode({ to: null, force: true });
    for (const topic of [LEADER_TOPICS.transfer, LEADER_TOPICS.stepDown]) {
      await expect(ask(member, topic, transfer)).rejects.toMatchObject({ code: 'NOT_A_VOTER' });
    }
    expect(done).toEqual([]);
    await ask(voter, LEADER_TOPICS.transfer, transfer);
    await ask(voter, LEADER_TOPICS.stepDown, new Uint8Array());
    expect(done).toEqual(['transfer', 'step down']);
  });

  it('gives its certificate to every member, but only for the requested term', async () => {
    const proofOf = async (of: number) => {
      const question = leaderWire.term.encode({ term: of as Term });
      const response = await ask(member, LEADER_TOPICS.certificate, question);
      return leaderWire.certificate.decode(response).certificate;
    };
    expect(await proofOf(7)).toEqual(Uint8Array.of(1, 2, 3));
    expect(await proofOf(8)).toBeNull();
  });

  it("includes the election's trigger", async () => {
    const question = leaderWire.term.encode({ term });
    const reported = async (from: PeerId) =>
      leaderWire.certificate.decode(await ask(from, LEADER_TOPICS.certificate, question));
    expect(await reported(member)).toMatchObject({ trigger: 'closed' });
  });
});
