/**
 * Simulates a LAN in virtual time, whose hosts discover each other only by mDNS. Records every
 * packet.
 */
import type { Cancel } from '../../src/base/ports.ts';
import { emptyMdns, type MdnsEvent, type MdnsState, stepMdns } from '../../src/net/mdns/core.ts';
import type { VirtualTime } from '../sim/time.ts';

interface Packet {
  readonly at: number;
  readonly from: number;
  readonly type: 'query' | 'respond';
}

/** Packet latency, and the time from an mDNS response to an established connection. */
const LATENCY_MS = 1;
const DIAL_MS = 60;

/** The number of known answers that fit in one query, as in `packets.ts`. */
const MAX_KNOWN_ANSWERS = 10;

/** All hosts are members of the same cluster. */
export class MdnsLan {
  readonly sent: Packet[] = [];
  readonly #time: VirtualTime;
  readonly #chance: () => number;
  readonly #states: MdnsState[];
  readonly #wakes = new Map<number, Cancel>();
  readonly #on = new Set<number>();
  readonly #connected = new Set<string>();

  constructor(count: number, time: VirtualTime, chance: () => number) {
    this.#time = time;
    this.#chance = chance;
    this.#states = Array.from({ length: count }, () => emptyMdns);
  }

  start(host: number): void {
    this.#on.add(host);
    this.#states[host] = emptyMdns;
    this.#members(host);
    this.#step(host, { type: 'links', links: new Map([['eth0', 0]]) });
  }

  /** Kills a host. The others detect it immediately. */
  kill(host: number): void {
    this.#on.delete(host);
    this.#wakes.get(host)?.();
    const peers = this.#others(host).filter((other) => this.isConnected(host, other));
    for (const other of peers) this.#connected.delete(pair(host, other));
    for (const other of peers) this.#members(other);
  }

  isConnected(a: number, b: number): boolean {
    return this.#connected.has(pair(a, b));
  }

  isMeshed(): boolean {
    const { size } = this.#on;
    return this.#connected.size === (size * (size - 1)) / 2;
  }

  packets(fromMs: number, toMs: number): number {
    return this.sent.filter(({ at }) => at >= fromMs && at < toMs).length;
  }

  #others(host: number): readonly number[] {
    return [...this.#states.keys()].filter((other) => other !== host);
  }

  #members(host: number): void {
    const peers = this.#others(host).filter((other) => !this.isConnected(host, other));
    this.#step(host, { type: 'missing', peers: peers.map(String) });
  }

  #step(host: number, event: MdnsEvent): void {
    if (!this.#on.has(host)) return;
    const input = { ...event, now: this.#time.now };
    const before = this.#states[host] ?? emptyMdns;
    const { state, effects } = stepMdns(before, input, { jitter: this.#chance });
    this.#states[host] = state;
    this.#wakes.get(host)?.();
    for (const effect of effects) {
      if (effect.type === 'wake') {
        const tick = () => this.#step(host, { type: 'tick' });
        this.#wakes.set(host, this.#time.at(effect.at - this.#time.now, tick));
      } else {
        this.#send(host, effect.type);
      }
    }
  }

  #send(from: number, type: 'query' | 'respond'): void {
    const known = this.#others(from).filter((other) => this.isConnected(from, other));
    const packets = type === 'query' ? Math.max(1, Math.ceil(known.length / MAX_KNOWN_ANSWERS)) : 1;
    for (let i = 0; i < packets; i++) this.sent.push({ at: this.#time.now, from, type });
    for (const to of this.#others(from)) {
      this.#time.at(LATENCY_MS, () => {
        if (type === 'respond') this.#time.at(DIAL_MS, () => this.#connect(from, to));
        else this.#ask(to, from, known);
      });
    }
  }

  #ask(host: number, from: number, known: readonly number[]): void {
    const knowsMe = known.includes(host);
    const same = known.every((other) => other === host || this.isConnected(host, other));
    this.#step(host, {
      type: 'query',
      link: 'eth0',
      from: String(from),
      listsSelf: knowsMe,
      isDuplicate: same,
      truncated: false,
    });
  }

  #connect(a: number, b: number): void {
    if (!this.#on.has(a) || !this.#on.has(b) || this.isConnected(a, b)) return;
    this.#connected.add(pair(a, b));
    this.#members(a);
    this.#members(b);
  }
}

const pair = (a: number, b: number): string => [a, b].sort((x, y) => x - y).join(' ');
