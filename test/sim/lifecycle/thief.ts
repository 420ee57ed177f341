/**
 * The thief, who copies disks and later takes their hosts' places on the network. It shares what it
 * learns with the adversary. thefts.ts has its steps.
 *
 * An impostor runs the real service under a stolen identity, so it speaks every protocol. To make it
 * claim a share that the thief lacks, it gets the real row, and its suite substitutes another share.
 */

import { PASS_MS, passProof } from '../../../src/mpc/protection/pass.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import type { FrostSuite, KeyShare } from '../../../src/threshold/types.ts';
import { scalarBytes } from '../../support/toy-suite.ts';
import { Disk } from '../disk.ts';
import type { Rng } from '../random.ts';
import { Host } from '../sessions/host.ts';
import { holds, shareOf, shareRows, toyShare } from './census.ts';
import { entryFor, recoveryKeyNamed } from './recovery-keys.ts';
import { names, type World } from './world.ts';

/** What an impostor claims to have: the copied disk, its victim's current shares, or no share. */
export type Claim = 'old shares' | 'current shares' | 'no share';

/** What the impostors present in place of their victims' recovery keys. Repeats add weight. */
const GUISES = [
  'own recovery keys',
  'expired passes',
  'the real list',
  'no list',
  'no list',
] as const;
type Guise = (typeof GUISES)[number];

export class Impostor extends Host {
  override get name(): string {
    return `${super.name}*`;
  }
}

const keyRows = ({ contents }: Disk): Disk =>
  new Disk(new Map([...contents].filter(([row]) => /^(keys|shares)!/.test(row))));

export class Thief {
  impostors: readonly Impostor[] = [];
  guise: Guise | undefined;
  /** The hosts whose incoming frames the thief reads and passes on. */
  tapped: readonly Host[] = [];
  /** The shares that the budget grants the thief. */
  readonly shares = new Set<string>();
  readonly forgedLinks = new Set<string>();
  readonly #copies = new Map<Host, Disk>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The honest members whose identity keys the thief has. */
  get victims(): readonly Host[] {
    const world = this.#world;
    return world.honest.filter((host) => this.#copies.has(host) && world.isMember(host));
  }

  impostorOf(peer: string): Impostor | undefined {
    return this.impostors.find(({ id }) => id === peer);
  }

  /** The number of a link's shares that the budget has granted to the thief and the faulty hosts. */
  granted(link: KeyInfo): number {
    return this.#world
      .holdersOf(link)
      .filter((host) => this.#world.isFaulty(host) || this.shares.has(shareOf(host, link))).length;
  }

  /**
   * Whether the thief has a host's share of a link that is not yet erased everywhere. It is then as
   * strong as a faulty holder. A restore must not make it so again.
   */
  isExposed(victim: Host): boolean {
    const world = this.#world;
    return world.adversary.states.some(
      ({ key }) =>
        this.shares.has(shareOf(victim, key)) &&
        world.honest.some(
          (host) => holds(world.census.diskOf(host), key) && !world.entryOf(host)?.isRestored,
        ),
    );
  }

  /** Gets only the identity key if the shares would exceed the budget. */
  copy(host: Host): void {
    const world = this.#world;
    const disk = world.census.diskOf(host);
    const links = world.census.links.filter((link) => holds(disk, link));
    const suspects = world.list.filter(
      (one) => one === host || world.isFaulty(one) || this.isExposed(one),
    );
    const isAffordable = links.every(
      (link) => Math.max(suspects.length, this.granted(link) + 1) < link.threshold,
    );
    if (!isAffordable && this.#copies.has(host)) return;
    world.say(`the thief copies the ${isAffordable ? 'disk' : 'identity key'} of ${host.name}`);
    this.#copies.set(host, keyRows(host.disk));
    for (const link of isAffordable ? links : []) {
      this.shares.add(shareOf(host, link));
      world.knowledge.expose(toyShare(host, link));
    }
  }

  /** Cuts the victims off, and runs `action` while impostors take their places. */
  async impersonate(
    rng: Rng,
    victims: readonly Host[],
    claim: Claim,
    action: () => Promise<unknown>,
  ): Promise<void> {
    const world = this.#world;
    this.guise = rng.pick(GUISES);
    world.say(`the thief poses as ${names(victims)}, with ${claim} and ${this.guise}`);
    world.stats.impersonations++;
    this.impostors = victims.map((host) => {
      const isCurrent = claim !== 'old shares' && !host.staysDown;
      const disk = keyRows(isCurrent ? host.disk : (this.#copies.get(host) as Disk));
      if (claim === 'no share') for (const row of shareRows(disk)) disk.lose(row);
      return new Impostor(world, host.index, host.signer, disk);
    });
    world.reconnect();
    await world.run(20);
    for (const impostor of this.impostors) impostor.start();
    await world.run(0);
    for (const victim of victims) await this.#disguise(victim);
    await world.settle();
    await action();
    await world.settle();
    world.authority.checkConfigurations();
    world.say('the thief leaves');
    for (const impostor of this.impostors) impostor.kill(false);
    await world.run(20);
    this.impostors = [];
    this.guise = undefined;
    world.reconnect();
  }

  async #disguise(victim: Host): Promise<void> {
    const { recovery, keyId } = this.#world;
    const { guise } = this;
    const impostor = this.impostorOf(victim.id) as Impostor;
    const { party, deps } = impostor.process ?? {};
    if (!party || !deps) throw new Error('an impostor did not start');
    if (deps.keyring.byId(keyId)) await deps.keyring.confirm(keyId, deps.keyring.get(keyId));
    if (guise === 'no list') return;
    if (guise === 'the real list') return party.setRecoveryList(recovery.list);
    await party.setRecoveryList([
      ...recovery.list.filter(({ peerId }) => !this.impostorOf(peerId)),
      ...this.impostors.map((one) => entryFor(one, recoveryKeyNamed(one.name))),
    ]);
    const { pass, oneTimeSecret } = recovery.passFor(impostor, recoveryKeyNamed(impostor.name));
    await party.protection.unlock(pass, oneTimeSecret);
    const [real] = recovery.keysOf(victim);
    if (guise !== 'expired passes' || real === undefined) return;
    const expired = recovery.passFor(impostor, real, 2 * PASS_MS);
    party.protection.proveWithPass = (digest) => passProof(expired, digest);
  }

  /** Confines an impostor to the shares that the thief knows. It accepts any proof. */
  suiteOf(impostor: Impostor): FrostSuite {
    const { knowledge, census } = this.#world;
    const plain = this.#world.suite as FrostSuite;
    const tracked = knowledge.track(plain, true) as FrostSuite;
    const isExposed = this.isExposed(impostor);
    const known = (share: KeyShare): KeyShare => {
      if (knowledge.knows(share)) return share;
      const old = census.links.findLast((link) => this.shares.has(shareOf(impostor, link)));
      const signingShare = old ? toyShare(impostor, old).signingShare : new Secret(scalarBytes(1n));
      return { index: share.index, signingShare };
    };
    const dealer = (share: KeyShare): FrostSuite => (knowledge.knows(share) ? tracked : plain);
    const receive = (share: KeyShare): KeyShare => {
      this.#world.say(`  ${impostor.name} receives a share`);
      if (isExposed) this.shares.add(census.identify(share));
      return share;
    };
    return {
      ...tracked,
      verifyShareProof: () => true,
      proveShare: (share, ...rest) => plain.proveShare(known(share), ...rest),
      sign: (key, share, ...rest) => plain.sign(key, known(share), ...rest),
      deal: (share, ...rest) => dealer(share).deal(known(share), ...rest),
      repairDeltas: (share, ...rest) => dealer(share).repairDeltas(known(share), ...rest),
      reshareFinish: (...args) => receive(tracked.reshareFinish(...args)),
      repairFinish: (...args) => receive(tracked.repairFinish(...args)),
    };
  }
}
