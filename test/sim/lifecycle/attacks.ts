/** The adversary's steps. Each is one capability of a faulty holder, used with random arguments. */
import { encode } from '../../../src/base/codec.ts';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { MAX_LINKS } from '../../../src/mpc/certificate/encoding.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { isDkg, openProposal } from '../../../src/mpc/proposal.ts';
import { signRepair } from '../../../src/mpc/protocols/repair/machine/messages.ts';
import { keyFields, proposalHeader, signPlan } from '../../../src/mpc/runtime/plan.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { RepairProposal } from '../../../src/mpc/types.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { testSettings } from '../../support/settings.ts';
import { scalarBytes } from '../../support/toy-suite.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { STANCES } from './adversary.ts';
import { refreshKey, useKey } from './commands.ts';
import { maybeDisrupt, withholdLink } from './disruptions.ts';
import { FORGED_RULES } from './forgery.ts';
import type { Step } from './steps.ts';
import { names, type World } from './world.ts';

/** Defines a step that needs a faulty member. */
const attack =
  (run: (world: World, rng: Rng, by: Host) => void | Promise<void>): Step =>
  (world, rng) => {
    const [by] = rng.shuffled(world.adversary.active);
    if (by === undefined) return;
    world.stats.attacks++;
    return run(world, rng, by);
  };

/** Picks an element, preferring the last ones. */
const recent = <T>(rng: Rng, all: readonly T[]): T =>
  rng.pick(all.slice(-rng.pick([1, 2, 3, all.length])));

export const lie = attack((world, rng) => {
  world.adversary.stance = rng.pick(STANCES);
  world.say(`the faulty hosts become ${world.adversary.stance}`);
});

export const rollBack = attack(({ adversary }, rng) =>
  adversary.rollBack(rng.pick(adversary.snapshots)),
);

/** Starts one or two refreshes and keeps their links. */
export const stall = attack(async (world, rng, by) => {
  for (let left = rng.pick([1, 2]); left > 0; left--)
    await withholdLink(world, rng, () => refreshKey(world, by));
});

/** Refreshes the key many times, which needs nobody's consent. */
export const exhaustKey = attack(async (world, rng, by) => {
  if (world.plan.suite !== 'ed25519' || world.census.links.length > MAX_LINKS) return;
  for (let left = rng.pick([3, MAX_LINKS]); left > 0; left--) {
    if (!(await refreshKey(world, by))) return;
    await world.settle();
  }
  await maybeDisrupt(world, rng, () => refreshKey(world, by), 0.8);
});

/**
 * Sends genuine certificates, which may be old or withheld, and may differ from host to host. Some
 * lack their configuration changes.
 */
export const publish = attack(async (world, rng, by) => {
  for (const host of [...world.online, by].filter(() => rng.chance(0.8))) {
    const entry = recent(rng, world.adversary.states);
    const { epoch, sid } = entry.key;
    const changes = rng.chance(0.75) ? entry.state.changes : [];
    world.say(
      `${by.name} sends ${host.name} link ${sid.slice(0, 4)} of epoch ${epoch} with c${changes.length}`,
    );
    world.adversary.offer(host, {
      ...entry,
      certificate: world.adversary.certificateOf(entry, changes),
    });
  }
  await world.run(10);
});

/** Extends a certificate by a change that only the faulty hosts signed, padded with other consents. */
export const forge = attack((world, rng, by) => {
  const { adversary, clusterId } = world;
  const base = recent(rng, adversary.states);
  const loose = { ...keyConfigOf(base.key), ...FORGED_RULES };
  const { id, body } = createChange(base.key, base.changeCount, rng.chance(0.8) ? loose : null);
  const nowMs = by.process?.clock().wallMs() ?? 0;
  const sign = (timeMs: number): Uint8Array[] =>
    adversary.hosts.map(({ signer }) => signConsent(id, timeMs, clusterId, signer).envelope);
  const [kind, padding] = rng.pick(
    Object.entries({
      no: [],
      repeated: [...sign(nowMs), ...sign(nowMs + 1)],
      unrelated: base.state.changes.at(-1)?.consents ?? [],
    }),
  );
  const certificate = encode({
    v: 3,
    links: base.state.links.map(({ bytes }) => bytes),
    changes: [...base.state.changes, { body, consents: [...sign(nowMs), ...padding] }],
  });
  world.say(`${by.name} forges a change to c${base.changeCount}, padded with ${kind} consents`);
  for (const host of world.online) adversary.offer(host, { ...base, certificate });
});

/** Sends recorded frames again: those of one key session, or a random selection. */
export const replay = attack(async (world, rng, by) => {
  const { adversary, clusterId } = world;
  const proposals = adversary.frames.flatMap(({ topic, body }) => {
    const signed =
      topic === TOPICS.propose && openProposal(wire.readPropose(body).proposal, clusterId);
    return signed && isDkg(signed) ? [{ ...signed, body: wire.readPropose(body) }] : [];
  });
  let frames = adversary.frames.slice(-200).filter(({ from }) => from === by.id);
  if (proposals.length > 0 && rng.chance(0.7)) {
    const { sid, proposal, body } = recent(rng, proposals);
    if (rng.chance(0.6)) {
      // Other sessions and the passing time make the hosts forget this one.
      for (let i = 0; i < 3; i++) await misuse(world, rng);
      await world.pass(3_600_000);
    }
    world.say(`${by.name} replays session ${sid.slice(0, 4)}`);
    // The proposer can issue a new invitation to its old session.
    const deps = proposal.proposer === by.id ? by.process?.deps : undefined;
    const invited = proposal.parties.filter(({ peerId }) => peerId !== by.id);
    const token = deps ? signJoinToken(clusterId, sid, invited, proposal.ttlMs, deps) : body.token;
    for (const host of world.online)
      adversary.send(by, host, TOPICS.propose, wire.propose({ ...body, token }));
    await world.run(20);
    frames = frames.filter(
      (frame) => frame.topic === TOPICS.message && wire.readMessage(frame.body).sid === sid,
    );
  } else {
    world.say(`${by.name} replays random frames`);
  }
  const fraction = rng.pick([0, 0, 0.3, 1]);
  for (const { to, topic, body } of frames.filter(() => rng.chance(fraction)).slice(-30)) {
    for (const host of world.hostsOf([to])) adversary.send(by, host, topic, body);
  }
});

/**
 * Asks random helpers to repair a share that is not lost, and tells each helper whatever link it
 * expects. It may publish certificates first, so that the hosts have no time to compare them.
 */
export const extract = attack((world, rng, by) =>
  world.adversary.during('two-faced', async () => {
    const { adversary, clusterId } = world;
    if (rng.chance(0.8)) await publish(world, rng);
    const [key] = rng.shuffled(world.online).map((host) => world.entryOf(host)?.key);
    const lost = key?.parties.find(({ peerId }) => peerId === by.id);
    const deps = by.process?.deps;
    if (!key || !lost || !deps) return;
    const helpers = rng
      .shuffled(key.parties.filter((party) => party !== lost))
      .slice(0, key.threshold);
    const proposal: RepairProposal = {
      ...proposalHeader(world.plan.ttlMs, { settings: testSettings(), boot: 0 }, deps),
      ...keyFields(key),
      kind: 'repair',
      threshold: key.threshold,
      lost: lost.index,
      helpers: helpers.map(({ index }) => index).sort(),
    };
    const {
      signed: { sid },
      body,
    } = signPlan(proposal, helpers, deps);
    const hosts = world.hostsOf(helpers.map(({ peerId }) => peerId));
    world.say(`${by.name} asks ${names(hosts)} to repair its share`);
    for (const host of hosts.filter((one) => !world.isFaulty(one))) {
      const link = world.entryOf(host)?.key.sid ?? key.sid;
      const to = key.parties.findIndex(({ peerId }) => peerId === host.id) + 1;
      adversary.send(by, host, TOPICS.propose, wire.propose({ ...body, link }));
      for (const ally of hosts.filter((one) => world.isFaulty(one))) {
        const delta = { v: 1, sid, to, link, part: new Secret(scalarBytes(1n)) } as const;
        const packet = signRepair({ clusterId, signer: ally.signer }, 'delta', delta);
        adversary.send(ally, host, TOPICS.message, wire.message(sid, packet));
      }
    }
    await world.run(100);
  }),
);

/** Requests a signature or decryption that a restricted key must refuse, with each copy of the key. */
export const misuse = attack(async (world, _rng, by) => {
  for (const { key } of by.process?.deps?.keyring.list() ?? []) {
    // Each attempt on a guarded key presents other evidence.
    for (let left = key.guard ? 3 : 1; left > 0; left--) await useKey(world, by, key);
  }
});

/** Removes some or all of the honest hosts from the roster, as any voter can. */
export const expel = attack((world, rng, by) => {
  if (!world.roster.voters.includes(by.id)) return;
  const victims = rng.shuffled(world.honest.filter((host) => world.isMember(host)));
  for (const host of victims.slice(0, rng.pick([1, 2, victims.length])))
    world.rosterLog.remove(by, host);
});
