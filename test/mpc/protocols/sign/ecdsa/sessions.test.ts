/** ECDSA signing sessions between party services, with the real cryptography. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../../src/base/bytes.ts';
import {
  type MessageBody,
  signMessage,
} from '../../../../../src/mpc/protocols/sign/machine/messages.ts';
import { must } from '../../../../threshold/dkls/parties.ts';
import { clusterId, forever, type TestNode, until } from '../../../service/cluster.ts';
import {
  allSetUp,
  corruptRound,
  EcdsaCluster,
  flipLastBit,
  KEY,
  keyAt,
  setupId,
  sign,
} from './fixture.ts';

const DAY = 86_400_000;

describe('a 3-of-4 ECDSA key', { timeout: 120_000 }, () => {
  let lab: EcdsaCluster;
  const holders = () => lab.cluster.nodes.slice(0, 4);

  beforeAll(async () => {
    lab = await EcdsaCluster.start({ hosts: 5, holders: 4, threshold: 3, suite: 'ecdsa-p256' });
  }, 120_000);
  beforeEach(async () => {
    // Ends the delay after a revocation.
    lab.clockOffsetMs += 2 * DAY;
    await allSetUp(holders());
    lab.signed.length = 0;
    lab.cluster.net.frames.length = 0;
  }, 120_000);
  afterEach(() => lab.cheats.clear());
  afterAll(() => lab.cluster.stop());

  it('sends each round message to one signer only (rule 5)', async () => {
    await sign(lab.node(0));
    const rounds = lab.messages('round');
    expect(rounds.length).toBeGreaterThanOrEqual(12);
    for (const { data } of rounds) {
      const tail = Buffer.from(data.slice(-32));
      const frames = lab.cluster.net.frames.filter(({ body }) => Buffer.from(body).includes(tail));
      expect(frames.map(({ to }) => typeof to)).toEqual(['string']);
    }
  });

  it('signs for a requester without a share', async () => {
    expect((await sign(lab.node(4))).signers).toHaveLength(3);
  });

  it('returns one signature for equal requests on two hosts (S6)', async () => {
    const request = { key: KEY, message: utf8Bytes('equal'), fresh: false };
    const ask = () => Promise.all([0, 2].map((i) => lab.node(i).party.sign(request, forever())));
    await ask();
    const [one, other] = await ask();
    expect(one).toMatchObject({ cached: true, signature: other?.signature });
  });

  it.each([1, 2] as const)(
    'revokes the setups of a signer that cheats in round %i (rule 7)',
    async (round) => {
      const [coordinator, cheater] = [lab.node(0), lab.node(1)];
      lab.cheats.set(cheater.name, corruptRound(round));
      const { signers, attempts } = await sign(coordinator);
      expect(signers).not.toContain(cheater.peerId);
      expect(attempts).toBeGreaterThan(1);
      const victims = [0, 2, 3].map((i) => lab.node(i)).filter((node) => !setupId(node, cheater));
      expect(must(victims[0]).log.join()).toContain('violated the ECDSA signing protocol');
      expect(setupId(coordinator, lab.node(2))).toBeDefined();
      expect(coordinator.events.filter(({ data }) => data.event === 'culprit')).toEqual([]);
    },
  );

  it('works around a signer whose fragments are wrong, and revokes nothing (rules 10, 17)', async () => {
    const cheater = lab.node(1);
    lab.cheats.set(cheater.name, (message) =>
      message.kind === 'fragment' ? { ...message, share: flipLastBit(message.share) } : message,
    );
    const before = setupId(lab.node(0), cheater);
    const { signers, attempts } = await sign(lab.node(0));
    expect(signers).not.toContain(cheater.peerId);
    expect(attempts).toBeGreaterThan(1);
    expect(setupId(lab.node(0), cheater)).toBe(before);
  });

  it.each<[string, (signers: readonly string[]) => readonly string[]]>([
    ['too few', (signers) => signers.slice(0, 2)],
    ['repeated', ([first = '', second = '']) => [first, second, second]],
    ['unsorted', (signers) => signers.toReversed()],
  ])('starts no round for a list of %s signers (rule 3)', async (_, change) => {
    const coordinator = lab.node(0);
    lab.cheats.set(coordinator.name, (message) =>
      message.kind === 'signers'
        ? { ...message, signers: change(message.signers) as never }
        : message,
    );
    for (const { log } of holders()) log.length = 0;
    // Another holder takes over.
    await sign(coordinator);
    expect(lab.node(1).log.join()).toContain('the signers must be exactly a threshold');
  });

  it('runs no round again for a replayed list of signers (rule 4)', async () => {
    const { net } = lab.cluster;
    const [coordinator, signer] = [lab.node(0), lab.node(1)];
    net.tamper = (frame) => {
      if (frame.from !== coordinator.peerId || frame.to !== signer.peerId) return 'pass';
      for (const ms of [0, 20]) setTimeout(() => net.inject({ ...frame, to: signer.peerId }), ms);
      return 'pass';
    };
    await sign(coordinator).finally(() => {
      net.tamper = () => 'pass';
    });
    const names = lab.messages('round', signer).map(({ attempt, round }) => `${attempt} ${round}`);
    // One message for each of the two other signers.
    expect(names).toHaveLength(2 * new Set(names).size);
  });

  it('limits the work and memory that a flooding holder causes, and still hears the others', async () => {
    const [requester, victim, flooder] = [lab.node(0), lab.node(1), lab.node(2)];
    // Messages for an unknown attempt keep the session from completing.
    for (const { name } of holders()) {
      lab.cheats.set(name, (message) =>
        message.kind === 'round' ? { ...message, attempt: new Uint8Array(32) } : message,
      );
    }
    const leaving = new AbortController();
    const request = { key: KEY, message: utf8Bytes('flood'), fresh: false, timeoutMs: 600_000 };
    const outcome = requester.party.sign(request, leaving.signal).catch(() => 'canceled');
    const { registry } = victim.party.kinds.sign.context;
    const find = () => registry.list().find(({ sid }) => sid === lab.signed[0]?.message.sid);
    await until('the session', () => lab.messages('round', victim).length > 0 && !!find());
    const session = must(find());
    const deliver = ({ peerId, deps: { signer } }: TestNode, body: MessageBody) =>
      session.receive(peerId, signMessage(session.sid, body, { clusterId, signer }));
    const logged = (text: string) => victim.log.some((line) => line.includes(text));
    const signers = keyAt(victim)
      .parties.map(({ peerId }) => peerId)
      .filter((peer) => peer !== lab.node(3).peerId);
    let counter = 0;
    const flood = (count: number) => {
      for (let i = 0; i < count; i++)
        deliver(flooder, { kind: 'signers', boot: 1_000, counter: ++counter, signers });
    };

    victim.log.length = 0;
    const data = new Uint8Array(60_000);
    deliver(flooder, { kind: 'round', attempt: new Uint8Array(32), round: 1, data });
    await until('the refusal to buffer it', () => logged('oversized round 1 message'), 10_000);

    await until('the limit on attempts', () => {
      flood(2);
      return logged('started too many attempts');
    });

    // The requester's attempt makes the session pause, so the flood is queued.
    deliver(requester, { kind: 'signers', boot: 1_000, counter: 1, signers });
    flood(1_100);
    deliver(requester, { kind: 'cancel', reason: 'enough' });
    await until('the cancellation', () => session.ended, 20_000);
    leaving.abort();
    expect(await outcome).toBe('canceled');
  });

  it('completes if the coordinator is killed after round 2 (S3)', async () => {
    const coordinator = lab.node(0);
    const request = { key: KEY, message: utf8Bytes('takeover'), fresh: false };
    const leaving = new AbortController();
    lab.cheats.set(coordinator.name, (message) => {
      if (message.kind === 'round' && message.round === 2 && coordinator.up) {
        coordinator.up = false;
        setImmediate(() => void lab.cluster.kill(coordinator));
      }
      return message;
    });
    // The request of the killed host has no outcome.
    coordinator.party.sign(request, leaving.signal).catch(() => {});
    await until('round 2', () => !coordinator.up);
    const { sid } = must(lab.messages('signers', coordinator)[0]);
    expect((await lab.node(1).party.sign(request, forever())).sessionId).toBe(sid);
    leaving.abort();
  });
});
