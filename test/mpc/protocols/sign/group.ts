/** A signing session with several items on a {@link Net}, for each kind of attempt. */
import { createPublicKey, verify } from 'node:crypto';
import { expect } from 'vitest';
import type { PeerId } from '../../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { ecdsaSpki } from '../../../../src/formats/ecdsa-public-key.ts';
import { requestOf } from '../../../../src/mpc/protocols/sign/machine/items.ts';
import type {
  MessageBody,
  MessageOf,
  SigningMessage,
} from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import type {
  Items,
  SigningInput,
  SigningOutcome,
} from '../../../../src/mpc/protocols/sign/machine/types.ts';
import type { SignedProposal, SignProposal } from '../../../../src/mpc/types.ts';
import { type Machine, Net, type ProposalOptions, peer } from './net.ts';
import { Pools } from './pools.ts';
import { ecdsaNet, realNet } from './real-net.ts';

export const FROST_MODES = ['two-round FROST', 'preprocessed FROST'] as const;
export const MODES = [...FROST_MODES, 'ECDSA'] as const;
export type Mode = (typeof MODES)[number];

/** A proposes, and chooses B as its first cosigner. */
export const [A, B, C] = [peer(1), peer(2), peer(3)];

export interface GroupOptions extends Pick<ProposalOptions, 'ttlMs' | 'v'> {
  readonly count?: number;
  readonly threshold?: number;
  readonly n?: number;
  readonly proposer?: PeerId;
  /** A real FROST suite. By default FROST uses the toy suite, which has no paths. */
  readonly suite?: string;
}

export class Group {
  readonly net: Net;
  readonly pools = new Pools();
  readonly messages: readonly Uint8Array[];
  readonly signed: SignedProposal<SignProposal>;
  readonly holders: readonly PeerId[];
  readonly options: Required<ProposalOptions>['options'];
  readonly #loans: () => number;

  constructor(mode: Mode, options: GroupOptions = {}) {
    const { count = 4, threshold = 2, n = 3, proposer = A, suite, ...rest } = options;
    const pooled = mode === 'preprocessed FROST' ? { nonces: this.pools.portOf } : {};
    const frost = (): Net =>
      suite ? realNet(suite, threshold, n, pooled) : new Net({ threshold, n, ...pooled });
    const made = mode === 'ECDSA' ? ecdsaNet(threshold, n) : { net: frost(), loans: () => 0 };
    this.net = made.net;
    this.#loans = made.loans;
    this.holders = [...this.net.dealt.shares.keys()];
    if (pooled.nonces)
      for (const one of n > 5 ? [A] : this.holders) this.pools.issue(this.net, one, 3 * count);
    this.messages = Array.from({ length: count }, (_, item) => utf8Bytes(`item ${item}`));
    this.options = (item) =>
      mode === 'ECDSA' ? { hash: 'sha256', path: [item] } : { path: suite ? [item] : [] };
    this.signed = this.net.proposal(proposer, this.messages, { options: this.options, ...rest });
  }

  /** Opens the session on all members, each with its pending items. */
  begin(pending: readonly (readonly [PeerId, Items])[] = []): this {
    for (const one of new Set([...this.holders, this.signed.proposal.proposer])) {
      const items = new Map(pending).get(one) ?? [];
      this.net.begin(one, this.signed, this.messages, 0, { pending: items });
    }
    this.net.run(0);
    return this;
  }

  at(one: PeerId): Machine {
    return this.net.machine(one, this.signed.sid);
  }

  input(one: PeerId, input: SigningInput): void {
    this.net.input(one, this.signed.sid, input);
  }

  admit(one: PeerId, items: Items): void {
    this.net.admit(one, this.signed.sid, items);
  }

  refuse(one: PeerId, items: Items, rule = 'form'): void {
    this.input(one, { type: 'withdraw', items, code: 'REFUSED_BY_POLICY', rule });
  }

  /** Delivers a message that the test has written for a faulty host. */
  tell(from: PeerId, to: PeerId, body: MessageBody): void {
    const { sid } = this.signed;
    this.net.inject(from, to, sid, this.net.seal(from, sid, body));
  }

  /** Makes a host change its messages of one kind, or omit them. */
  cheat<K extends SigningMessage['kind']>(
    cheater: PeerId,
    kind: K,
    change: (message: MessageOf<K>) => MessageBody | undefined,
  ): void {
    const { net } = this;
    const before = net.wire;
    net.wire = (sent) => {
      if (sent.from !== cheater || sent.message.kind !== kind) return before(sent);
      const changed = change(sent.message as MessageOf<K>);
      return changed ? [{ envelope: net.seal(cheater, sent.sid, changed), delayMs: 1 }] : [];
    };
  }

  /** Returns the messages of one kind that a host's machine has sent, once for each receiver. */
  sent<K extends SigningMessage['kind']>(by: PeerId, kind: K): readonly MessageOf<K>[] {
    return this.net.sent
      .filter(({ from }) => from === by)
      .map(({ sid, envelope }) => this.net.decode(sid, envelope))
      .filter((message): message is MessageOf<K> => message.kind === kind);
  }

  /** Returns the items for which a host has created a signature share. */
  sharesOf(one: PeerId): Items {
    const events = this.at(one).events.filter(({ kind }) => kind === 'share');
    return [...new Set(events.flatMap(({ data }) => data.items as Items))].sort();
  }

  outcome(one: PeerId, item: number): SigningOutcome | undefined {
    return this.at(one).ended.findLast((end) => end.item === item)?.outcome;
  }

  states(one: PeerId): readonly (string | undefined)[] {
    return this.messages.map((_, item) => this.outcome(one, item)?.state);
  }

  /** Returns an item's result on a host, after verifying it under the key at the item's path. */
  result(one: PeerId, item: number) {
    const outcome = this.outcome(one, item);
    if (outcome?.state !== 'completed') throw new Error(`item ${item}: ${JSON.stringify(outcome)}`);
    const { derived, ecdsa } = requestOf(this.at(one).state.session, item);
    const [message, { signature }] = [this.messages[item]!, outcome.result];
    if (ecdsa) {
      const spki = Buffer.from(ecdsaSpki(ecdsa.suite, ecdsa.publicKey));
      const key = createPublicKey({ key: spki, format: 'der', type: 'spki' });
      const raw = signature.subarray(0, 64);
      expect(verify('sha256', message, { key, dsaEncoding: 'ieee-p1363' }, raw)).toBe(true);
    } else expect(this.net.suite.verify(derived.publicKey, message, signature)).toBe(true);
    return outcome.result;
  }

  /**
   * Runs to the end. Checks that `hosts` agree on a signature for each of `items`, that each has its
   * own nonce, and that only `culprits` were blamed.
   */
  expectSigned({
    items = [...this.messages.keys()] as Items,
    hosts = this.holders,
    culprits = [] as readonly PeerId[],
  } = {}): void {
    this.net.run();
    const nonces = hosts.map((one) =>
      items.map((item) => toHex(this.result(one, item).signature.subarray(0, 32))),
    );
    for (const ofHost of nonces) expect(ofHost).toEqual(nonces[0]);
    expect(new Set(nonces[0]).size).toBe(items.length);
    for (const one of hosts) expect(this.at(one).state.timers.size).toBe(0);
    expect(this.net.blamed()).toEqual(culprits);
    expect(this.net.toy.violations).toEqual([]);
  }

  /** Checks that the sessions have left no nonces or ECDSA rounds. The nonce stores are emptied. */
  expectWiped(): void {
    this.pools.clear();
    expect([this.net.toy.liveNonces(), this.#loans()]).toEqual([0, 0]);
  }
}
