/**
 * The Byzantine adversary of the key simulator. It controls the network and the faulty hosts, and
 * sees every signed message. It corrupts hosts over time, and assembles random key certificates
 * from the parts that it has seen or can sign. No attack is scripted, but the choices are biased
 * towards certificates that almost verify.
 *
 * A certificate consists of links (signed results of a key generation, refresh or reshare) and
 * configuration changes with the operators' consents.
 */
import { encode } from '../../../src/base/codec.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import { encodeCertificate } from '../../../src/mpc/certificate/link.ts';
import type { Parts, View } from './host.ts';
import {
  type Change,
  type Config,
  describeLink,
  type KeySpec,
  Ledger,
  type Link,
  NAMES,
} from './ledger.ts';
import type { World } from './world.ts';

/** A value for the rules that no honest operator proposes. */
const LOOSE_RULES = 3;

export class Adversary {
  readonly #world: World;
  #otherKey: Ledger | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** Corrupts either one random host, or as many of the key's original holders as possible. */
  corrupt(): void {
    const world = this.#world;
    const { rng, ledger } = world;
    const victims = rng.chance(0.5)
      ? [rng.pick(world.honest())]
      : rng.shuffled(world.honest(ledger.firstLink.holders));
    for (const { name } of victims) this.#corrupt(name);
  }

  /**
   * Does nothing if it would leave the latest configuration without an honest threshold, or with a
   * faulty one.
   */
  #corrupt(name: string): void {
    const world = this.#world;
    world.faulty.add(name);
    const configs = world.sound().map(({ view }) => view.config);
    const newest = Math.max(...configs.map(({ number }) => number));
    const ahead = configs
      .filter(({ number }) => number === newest)
      .flatMap((config) => [...world.ledger.reachable(config).values()]);
    const isAllowed = ahead.length > 0 && ahead.every(({ spec }) => world.isViable(spec));
    if (isAllowed && world.honest().length >= 2) world.log(`${name} is corrupted`);
    else world.faulty.delete(name);
  }

  /** Assembles a certificate, and delivers it, its last link or its last change to some hosts. */
  async offer(): Promise<void> {
    const world = this.#world;
    const { rng, faulty } = world;
    const targets = world.sample(world.honest(), 0.4);
    if (targets.length === 0 || faulty.size === 0) return;
    const { links, changes } = this.#assemble(rng.pick(targets).view);
    const certificate = encode({ v: 3, links, changes });
    for (const host of targets) {
      const [link, change] = [links.at(-1), changes.at(-1)];
      const channel = rng.pick(CHANNELS);
      if (channel === 'session' && link !== undefined) await world.conclude(host, link, change);
      else if (channel === 'change' && change !== undefined) await world.announce(host, change);
      else await world.send(host, certificate, rng.pick([...faulty]));
    }
  }

  /** @param base the state of one of the recipients. */
  #assemble(base: View | undefined): Parts {
    const world = this.#world;
    const { rng, ledger } = world;
    const changes = this.#chooseChanges(base);
    const links = this.#chooseLinks();
    if (rng.chance(0.25)) this.#addReshare(changes, links);
    if (world.faulty.size >= 2 && rng.chance(0.25)) this.#takeOver(changes, links);
    const epochs = links.map(({ epoch }) => epoch).join();
    const path = changes.map(({ to }) => to.id).join(' -> ') || 'no change';
    world.log(`the adversary offers epochs ${epochs} with ${path}`);
    const parts = {
      links: links.map((link) => ledger.encode(link)),
      changes: changes.map((change) => this.#withConsents(change)),
    };
    if (rng.chance(0.1)) this.#addUnfinishedLink(parts.links, parts.changes);
    if (rng.chance(0.05)) this.#addOtherKey(parts.links, parts.changes);
    return rng.chance(0.03) ? { ...parts, changes: rng.shuffled(parts.changes) } : parts;
  }

  /** Takes a prefix of a host's history, and extends it with agreed or invented changes. */
  #chooseChanges(base: View | undefined): Change[] {
    const world = this.#world;
    const { rng, ledger } = world;
    const known = base === undefined ? [] : world.checker.changesOf(base);
    const changes = known.slice(0, rng.pick([0, 0, 1, 2, 99, 99, 99]));
    for (let more = rng.pick([0, 0, 1, 2, 3]); more > 0; more--) {
      const last = this.#endOf(changes);
      if (last.spec === null) break;
      const agreed = ledger.changesFrom(last).filter((change) => ledger.isAgreed(change));
      const loose = base?.config.spec && { ...base.config.spec, rules: LOOSE_RULES };
      if (loose && world.isCaptured(last.spec) && rng.chance(0.7)) {
        // The faulty hosts have a quorum here, and keep that configuration until the last change.
        changes.push(ledger.change(last, more > 1 ? last.spec : loose));
      } else if (agreed.length > 0 && rng.chance(0.6)) changes.push(rng.pick(agreed));
      else
        changes.push(
          ledger.change(last, loose && rng.chance(0.5) ? loose : world.randomSpec(last.spec)),
        );
    }
    if (rng.chance(0.1) && ledger.changes.length > 0) changes.push(rng.pick(ledger.changes));
    return changes;
  }

  /**
   * Picks a complete link's whole ancestry, only its key points, or a random set of complete links.
   */
  #chooseLinks(): Link[] {
    const world = this.#world;
    const { rng, ledger } = world;
    const complete = ledger.sessions.filter((link) => ledger.isComplete(link));
    const ancestry: Link[] = [];
    let link = rng.chance(0.6) ? complete.at(-1) : rng.pick(complete);
    for (; link !== undefined; link = link.previous) ancestry.unshift(link);
    const isLandmark = (one: Link, i: number): boolean =>
      i === 0 || i === ancestry.length - 1 || (one.change ?? ancestry[i + 1]?.change) !== undefined;
    if (rng.chance(0.4)) return ancestry;
    if (rng.chance(0.5)) return ancestry.filter(isLandmark);
    return [ledger.firstLink, ...world.sample(complete.slice(1), 0.5)];
  }

  /** Appends a random completed reshare, however old, with its change. */
  #addReshare(changes: Change[], links: Link[]): void {
    const { rng, ledger } = this.#world;
    const link = rng.shuffled(ledger.sessions).find((one) => one.change && ledger.isComplete(one));
    if (link?.change === undefined) return;
    changes.push(link.change);
    links.push(link);
  }

  /** Appends a change that gives the key to the faulty hosts, and a link that only they signed. */
  #takeOver(changes: Change[], links: Link[]): void {
    const { rng, ledger, faulty } = this.#world;
    const holders = NAMES.filter((name) => faulty.has(name));
    const spec = { threshold: 2, holders, rules: LOOSE_RULES };
    const previous = links.at(-1) ?? ledger.firstLink;
    const last = this.#endOf(changes);
    if (last.spec !== null) changes.push(ledger.change(last, spec));
    const former = holders.filter((name) => previous.holders.includes(name));
    const dealers = former.length >= previous.threshold ? former : holders;
    links.push(
      ledger.deal({
        threshold: 2,
        holders,
        participants: holders,
        dealers: dealers.slice(0, previous.threshold),
        previous,
        proposer: rng.pick(holders),
        epoch: previous.epoch + rng.pick([1, 9]),
      }),
    );
  }

  /** Attaches all available consents to a change, sometimes padded with invalid ones. */
  #withConsents(change: Change): AgreedChange {
    const { rng, ledger, faulty, nowMs } = this.#world;
    const { body, consents: real } = ledger.withConsents(change, nowMs);
    const consents = [...real];
    const isPadded = rng.chance(ledger.isAgreed(change) ? 0.05 : 0.5);
    if (isPadded || consents.length === 0) {
      const elsewhere = ledger.changes.flatMap((other) => [...other.consents.values()]);
      const padding = [
        // Duplicates, second consents or those of non-holders, and consents to other changes.
        real,
        [...faulty].map((name) => ledger.forgeConsent(change, name, nowMs + 1)),
        elsewhere.slice(-3).map(({ envelope }) => envelope),
      ];
      consents.push(...rng.pick(padding));
    }
    return { body, consents };
  }

  /** Appends the link of a session that some honest participant has not attested. */
  #addUnfinishedLink(links: Uint8Array[], changes: AgreedChange[]): void {
    const world = this.#world;
    const { rng, ledger } = world;
    const link = ledger.sessions.findLast((one) => !ledger.isComplete(one));
    const signer = link?.participants.find((name) => ledger.hasStatement(link, name));
    if (link === undefined || signer === undefined) return;
    const gap = rng.pick(['left out', 'duplicated', 'replayed'] as const);
    const statements = link.participants.flatMap((name) => {
      if (ledger.hasStatement(link, name)) return ledger.statement(link, name);
      if (gap === 'duplicated') return ledger.statement(link, signer);
      const earlier = ledger.sessions.findLast(({ attested }) => attested.has(name));
      return gap === 'replayed' && earlier !== undefined ? ledger.statement(earlier, name) : [];
    });
    world.log(`... and ${describeLink(link)}, with missing statements ${gap}`);
    links.push(encodeCertificate(link.proposal, statements));
    if (link.change !== undefined) changes.push(this.#withConsents(link.change));
  }

  /** Appends a genuine link or change of another key that has the same original holders. */
  #addOtherKey(links: Uint8Array[], changes: AgreedChange[]): void {
    const world = this.#world;
    const { rng, ledger, faulty, nowMs } = world;
    const spec = ledger.firstConfig.spec as KeySpec;
    const { threshold, holders } = spec;
    this.#otherKey ??= new Ledger('other', spec, faulty);
    const other = this.#otherKey;
    world.log('... and a part of another key');
    if (rng.chance(0.5)) {
      const change = other.change(other.firstConfig, { ...spec, rules: LOOSE_RULES });
      for (const name of holders) other.consent(change, name, nowMs);
      changes.unshift(other.withConsents(change, nowMs));
      return;
    }
    const link = other.deal({
      threshold,
      holders,
      participants: holders,
      dealers: holders.slice(0, threshold),
      previous: other.firstLink,
      proposer: rng.pick(holders),
      epoch: 50,
    });
    for (const name of holders) other.attest(link, name, other.firstConfig);
    links.push(other.encode(link));
  }

  #endOf(changes: readonly Change[]): Config {
    return changes.at(-1)?.to ?? this.#world.ledger.firstConfig;
  }
}

/** The keyring's entry points, repeated to weight the choice. */
const CHANNELS = ['certificate', 'certificate', 'certificate', 'session', 'change'] as const;
