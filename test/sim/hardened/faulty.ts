/**
 * The faulty host of a hardened cluster. Its election machine keeps running, so it also wins real
 * elections. Beside that, it builds entries from any endorsements that it can make or has seen. It
 * proposes them with or without having been elected, signs them, sends them as certified, and reports
 * them as accepted. Its messages always match their schemas.
 */
import type { Term } from '../../../src/base/brands.ts';
import { equalBytes } from '../../../src/base/bytes.ts';
import { nextEpoch } from '../../../src/election/machine/rules.ts';
import type { Message } from '../../../src/election/machine/types.ts';
import type { Change, EntryBody } from '../../../src/roster/entry.ts';
import { placeholderId } from '../../../src/roster/membership.ts';
import type { SimNode } from '../node.ts';
import { changeText, indexOf, type Link, majorityOf } from '../toy.ts';
import type { World } from '../world.ts';
import { type Cast, endorsementBy, OBSERVER, OUTSIDER } from './cast.ts';
import { claimFalseTerms, falseTerm } from './false-terms.ts';
import { admission, dismisses, type Hosts, type Peer, type Request, removal } from './hosts.ts';

interface Round {
  readonly parent: Link;
  readonly body: EntryBody;
  readonly ballot: Term;
  readonly signatures: Map<SimNode, Uint8Array>;
}

export class FaultyHost implements Peer {
  readonly #world: World;
  readonly #cast: Cast;
  readonly #hosts: Hosts;
  readonly #self: SimNode;
  readonly #seen: { readonly request: Request; readonly endorsement: Uint8Array }[] = [];
  /** Its proposals, by the index of their hash. */
  readonly #rounds = new Map<number, Round>();

  constructor(world: World, cast: Cast, hosts: Hosts) {
    this.#world = world;
    this.#cast = cast;
    this.#hosts = hosts;
    this.#self = world.nodes.get(cast.faulty)!;
    world.trace(this.#self, 'is compromised');
    this.#act();
    const others = world.list.filter((node) => node !== this.#self);
    if (cast.inflates) claimFalseTerms(world, this.#self, others);
  }

  sees(request: Request, endorsement: Uint8Array): void {
    if (this.#seen.some((one) => equalBytes(one.endorsement, endorsement))) return;
    this.#seen.push({ request, endorsement });
  }

  /** It never helps with its own removal, nor with anything once the owners have turned against it. */
  agrees(change: Change): boolean {
    if (dismisses(change) && change.peer === this.#self.id) return false;
    return !this.#world.peaceful && this.#world.rng.chance(0.7);
  }

  /** Collects the signatures for its proposals, and lies in its votes. */
  intercept(from: SimNode, to: SimNode, message: Message): Message {
    if (to === this.#self && message.type === 'propose-reply' && message.signature !== null) {
      const round = this.#rounds.get(indexOf(message.hash));
      if (round?.ballot === message.term) this.#signed(round, from, message.signature);
    }
    if (from !== this.#self || message.type !== 'vote-reply' || message.vote === null)
      return message;
    if (!to.head.facts.members.has(this.#cast.keeper)) return message;
    const ballot = message.term;
    return { ...message, accepted: { ballot, body: this.#forge(to.head, ballot) } };
  }

  #act(): void {
    const { rng, plan } = this.#world;
    this.#world.at(rng.exponential(plan.timing.timeoutMs / 3), () => this.#act());
    const victim = rng.pick(this.#hosts.honest);
    const parent = victim.head;
    if (!this.#self.runs || !parent.facts.members.has(this.#cast.keeper)) return;
    // Otherwise it uses the current term, in which the voters may follow another leader.
    const step =
      this.#cast.usurps && victim.state?.leader?.leader !== this.#self.id
        ? rng.pick([0, 1, 1, 16])
        : 0;
    const ballot =
      this.#cast.inflates && rng.chance(0.3)
        ? falseTerm(this.#world, victim)
        : (Math.min(victim.hard.term + step, Number.MAX_SAFE_INTEGER) as Term);
    const body = this.#forge(parent, ballot);
    const round = { parent, body, ballot, signatures: new Map() };
    this.#rounds.set(indexOf(this.#world.toy.hash(body)), round);
    this.#send({ type: 'propose', term: ballot, body });
    this.#signed(round, this.#self, this.#self.crypto.signEntry(body, ballot));
  }

  #signed({ parent, body, ballot, signatures }: Round, by: SimNode, signature: Uint8Array): void {
    signatures.set(by, signature);
    const isCertified = signatures.size >= majorityOf(parent.facts.voters.length);
    if (!isCertified && !this.#world.rng.chance(0.1)) return;
    const entry = this.#world.toy.assemble(body, ballot, [...signatures.values()]);
    // The term of the message is filtered, but that of the entry is not.
    const terms = this.#hosts.honest.map(({ hard }) => hard.term);
    const term = this.#cast.inflates ? this.#world.rng.pick(terms) : ballot;
    this.#send({ type: 'entry', term, entry });
  }

  #send(message: Message): void {
    const { rng, net } = this.#world;
    for (const { id } of this.#hosts.honest) {
      if (!this.#cast.withholds || rng.chance(0.5)) net.send(this.#self.id, id, message);
    }
  }

  #forge(parent: Link, ballot: Term): EntryBody {
    const world = this.#world;
    const { rng } = world;
    const replayed = this.#seen.length > 0 && rng.chance(0.4) ? rng.pick(this.#seen) : undefined;
    const request = { ...(replayed?.request ?? this.#invent(parent)), prev: parent.hash };
    const { change, invitationId } = request;
    for (const host of this.#hosts.honest)
      if (this.#hosts.reaches(this.#self, host)) this.#hosts.ask(host, request);
    const seen = this.#seen.filter((one) => changeText(one.request.change) === changeText(change));
    const own = endorsementBy(this.#self.id, request);
    const second = rng.pick([
      () => undefined,
      () => own,
      () => endorsementBy(OBSERVER, request),
      () => endorsementBy(OUTSIDER, request),
      () => this.#seen.at(-1)?.endorsement,
      () => replayed?.endorsement,
      () => seen.at(-1)?.endorsement,
      () => seen.at(-1)?.endorsement,
    ])();
    const first = rng.chance(0.9) ? own : seen.at(-2)?.endorsement;
    const endorsements = [first, second].filter((one) => one !== undefined);
    world.checker.stats.forged++;
    world.trace(this.#self, `forges ${changeText(change)} after epoch ${parent.epoch}`);
    return {
      v: 1,
      epoch: nextEpoch(parent.epoch),
      term: rng.pick([ballot, ballot, parent.facts.term, 0 as Term]),
      prev: parent.hash,
      change,
      ...(invitationId && { invitationId }),
      ...(endorsements.length > 0 && { endorsements }),
      time: world.unique(),
    };
  }

  #invent({ facts }: Link): Omit<Request, 'prev'> {
    const { rng } = this.#world;
    const self = this.#self.id;
    const peer = rng.pick([...facts.members.keys()]);
    const { joins } = this.#hosts;
    const ownJoin = this.#hosts.joinRequest(self, OUTSIDER);
    const join = joins.length > 0 && rng.chance(0.7) ? rng.pick(joins) : ownJoin;
    const joining = { join, invitationId: join.token.id };
    const asObserver = { kind: 'admit', role: 'observer', noVoter: true } as const;
    return rng.pick<Omit<Request, 'prev'>>([
      { change: admission(join.peer), ...joining },
      { change: admission(OUTSIDER), ...joining },
      { change: { ...asObserver, peer: join.peer }, ...joining },
      { change: { ...asObserver, peer: OUTSIDER }, invitationId: placeholderId(OUTSIDER) },
      { change: removal(peer === self ? this.#cast.keeper : peer) },
      {
        change: removal(
          [self, OBSERVER].includes(peer) && !this.#cast.leaves ? this.#cast.keeper : peer,
          'left',
        ),
      },
      { change: { kind: 'promote', peer } },
      { change: { kind: 'demote', peer } },
      { change: rng.pick<Change>([{ kind: 'harden' }, { kind: 'recover', voters: [self] }]) },
    ]);
  }
}
