/** Tests which addresses the address book keeps, and the order in which they are dialled. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { AddressBook, normalise, SOURCES } from '../../src/net/peering/address-book.ts';
import { addressesToDial } from '../../src/net/peering/dial-order.ts';
import { testSigner } from '../support/world.ts';

const ada = (await testSigner('ada')).peerId;
const ben = (await testSigner('ben')).peerId;
const A = '/ip4/192.168.1.7/tcp/4750';
const B = '/ip4/192.168.1.8/tcp/4750';

describe('AddressBook', () => {
  it('merges sources without duplicates and lists proven addresses first', () => {
    const book = new AddressBook();
    expect(book.record('mdns', ada, [A], 1)).toEqual([A]);
    expect(book.record('announce', ada, [`${A}/p2p/${ada}`, B], 2)).toEqual([B]);
    expect(book.record('dht', ada, [A], 3)).toEqual([]);
    expect(book.addrs(ada)).toEqual([A, B]);
    expect(book.sources(ada)).toEqual(['mdns', 'dht', 'announce']);
  });

  describe('for a host with many addresses', () => {
    const bridges = Array.from({ length: 15 }, (_, i) => `/ip4/192.168.${20 + i}.1/tcp/4750`);

    it.each(SOURCES)('keeps the order that %s reports', (source) => {
      const book = new AddressBook();
      book.record(source, ada, [A, ...bridges], 1);
      expect(book.addrs(ada).slice(0, 4)).toEqual([A, ...bridges.slice(0, 3)]);
    });

    it('keeps the dialled address first, although the host does not announce it', () => {
      const book = new AddressBook();
      book.record(undefined, ada, [B], 1);
      book.prefer(ada, B, 1);
      for (const now of [2, 3]) book.record('announce', ada, [A, ...bridges], now);
      expect(book.addrs(ada)).toEqual([B, A, ...bridges.slice(0, 14)]);
    });

    it('stops preferring the dialled address when the host withdraws it', () => {
      const book = new AddressBook();
      book.record('announce', ada, [A, B], 1);
      book.prefer(ada, B, 2);
      book.record('announce', ada, [A, B], 3);
      expect(book.addrs(ada)).toEqual([B, A]);
      book.record('announce', ada, [A], 4);
      expect(book.addrs(ada)).toEqual([A, B]);
    });
  });

  it('learns a peer from any single source', async () => {
    const report = fc.record({
      source: fc.constantFrom(...SOURCES),
      port: fc.integer({ min: 1, max: 40 }),
    });
    await fc.assert(
      fc.property(
        fc.array(report, { minLength: 1, maxLength: 40 }),
        fc.constantFrom(...SOURCES),
        (reports, only) => {
          const all = new AddressBook();
          const one = new AddressBook();
          let last: string | undefined;
          for (const [i, { source, port }] of reports.entries()) {
            const addr = `/ip4/10.0.0.1/tcp/${port}`;
            all.record(source, ada, [addr], i);
            if (source !== only) continue;
            one.record(source, ada, [addr], i);
            last = addr;
          }
          expect(all.addrs(ada).length).toBeGreaterThan(0);
          expect(one.addrs(ada)[0]).toBe(last);
          expect(all.sources(ada)).toEqual(
            SOURCES.filter((s) => reports.some((seen) => seen.source === s)),
          );
        },
      ),
    );
  });

  it("keeps all of a peer's announced addresses from a DHT response", () => {
    const addrs = Array.from(
      { length: LIMITS.addressesPerPeer },
      (_, i) => `/ip4/10.0.${i}.1/tcp/1`,
    );
    expect(new AddressBook().record('dht', ada, addrs, 0)).toEqual(addrs);
  });

  it('keeps only the newest addresses, and four from mDNS', () => {
    const book = new AddressBook();
    const at = (port: number) => `/ip4/10.0.0.1/tcp/${port}`;
    for (let i = 1; i <= 100; i++) book.record('announce', ada, [at(i)], i);
    for (let i = 101; i <= 200; i++) book.record('mdns', ada, [at(i)], i);
    expect(book.addrs(ada)).toHaveLength(LIMITS.addressesPerPeer + 4);
    expect(book.byTrust(ada).proven[0]).toBe(at(100));
    expect(book.byTrust(ada).claimed).toEqual([at(200), at(199), at(198), at(197)]);
  });

  it('keeps the real address in every dial while mDNS is flooded with false ones', () => {
    const book = new AddressBook();
    book.record('announce', ada, [A], 0);
    for (let i = 0; i < 200; i++) {
      const made = Array.from({ length: 16 }, (_, j) => `/ip4/10.${i}.0.${j}/tcp/4750`);
      expect(book.record('mdns', ada, made, i + 1)).toHaveLength(4);
      const tried = addressesToDial({ ...book.byTrust(ada), listed: [] }, i, () => false);
      expect(tried).toHaveLength(4);
      expect(tried.indexOf(A)).toBe(i % 2);
    }
  });

  it('never evicts members, and bounds non-members under an mDNS flood', () => {
    const book = new AddressBook();
    const isMember = (peer: PeerId): boolean => peer === ada;
    book.record('mdns', ada, [A], 0);
    for (let i = 0; i < 2_000; i++) {
      book.record('mdns', `stranger${i}` as PeerId, [B], i + 1);
      book.prune(isMember);
    }
    expect(book.peers().length).toBeLessThanOrEqual(257);
    expect(book.addrs(ada)).toEqual([A]);
  });

  it('accepts only TCP addresses that belong to the peer', () => {
    const refused = [
      'rubbish',
      '/ip4/0.0.0.0/tcp/4750',
      '/ip4/1.2.3.4/udp/4750',
      '/ip4/1.2.3.4/tcp/0',
      '/unix/tmp%2Fsocket',
      `/ip4/1.2.3.4/tcp/1/p2p/${ben}`,
      `/ip4/1.2.3.4/tcp/1/p2p/${ben}/p2p-circuit/p2p/${ada}`,
      '/ip4/1.2.3.4/tcp/1/ws',
      '',
    ];
    for (const addr of refused) expect(normalise(addr, ada), addr).toBeUndefined();
    expect(normalise('/dns4/host.lan/tcp/4750', ada)).toBe('/dns4/host.lan/tcp/4750');
    expect(normalise('/ip6/fd00::7/tcp/4750', ada)).toBe('/ip6/fd00::7/tcp/4750');
  });
});

describe('addressesToDial', () => {
  const at = (...hosts: readonly number[]) => hosts.map((host) => `/ip4/10.0.0.${host}/tcp/4750`);
  const LOCAL = '/ip4/127.0.0.1/tcp/4750';
  const OTHER = '/ip4/127.0.0.1/tcp/4751';
  const isOwn = (addr: string): boolean => addr === LOCAL;

  it('always tries the best address and one claimed address, and rotates through the rest', () => {
    const known = { proven: at(1, 2, 3, 4, 5, 6, 7, 8), claimed: at(11, 12, 13, 14), listed: [] };
    const dials = [0, 1, 2, 3].map((attempt) => addressesToDial(known, attempt, isOwn));
    expect(dials.map((tried) => tried.slice(0, 2))).toEqual([
      ...[at(1, 11), at(12, 1)],
      ...[at(1, 13), at(14, 1)],
    ]);
    expect(new Set(dials.flat())).toEqual(new Set([...known.proven, ...known.claimed]));
  });

  it('tries claimed addresses if none is proven', () => {
    const known = { proven: [], claimed: at(1, 2, 3, 4, 5), listed: [] };
    expect(addressesToDial(known, 0, isOwn)).toEqual(at(1, 2, 3, 4));
    expect(addressesToDial(known, 1, isOwn)).toEqual(at(5, 1, 2, 3));
  });

  it('tries loopback only if the peer has no other address, and never dials this node', () => {
    const dial = (proven: readonly string[], claimed: readonly string[] = []) =>
      addressesToDial({ proven, claimed, listed: [] }, 0, isOwn);
    expect(dial([LOCAL, OTHER, ...at(1)])).toEqual(at(1));
    expect(dial([LOCAL, OTHER])).toEqual([OTHER]);
    expect(dial([], [LOCAL, OTHER])).toEqual([OTHER]);
    expect(dial([LOCAL])).toEqual([]);
  });

  it('tries a loopback address that is configured, such as a tunnel', () => {
    const dial = (listed: readonly string[]) =>
      addressesToDial({ proven: at(1), claimed: [], listed }, 0, isOwn);
    expect(dial([OTHER])).toEqual([...at(1), OTHER]);
    expect(dial([LOCAL])).toEqual(at(1));
  });
});
