/** Loading bootstrap peers: all input formats, and the failure of each source. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { loadPeers } from '../../bootstrap/loader.ts';
import { parseBootstrapPeer } from '../../bootstrap/peer-address.ts';
import { recordingLog } from '../net/support.ts';
import { testSigner } from '../support/world.ts';

const folder = mkdtempSync(join(tmpdir(), 'bzzz-bootstrap-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const { peerId } = await testSigner('ada');

const file = (text: string): string => {
  const path = join(folder, `list-${Math.random().toString(36).slice(2)}`);
  writeFileSync(path, text);
  return path;
};

async function load(options: { nodes?: readonly string[]; text?: string; path?: string }) {
  const log: { level: string; message: string; fields: object }[] = [];
  const { peers, services } = await loadPeers(
    {
      nodes: options.nodes ?? [],
      file: options.text === undefined ? options.path : file(options.text),
    },
    { log: recordingLog(log) },
  );
  return { peers, services, log };
}

describe('a bootstrap address', () => {
  it.each([
    ['192.168.1.7:4751', '/ip4/192.168.1.7/tcp/4751'],
    ['192.168.1.7', '/ip4/192.168.1.7/tcp/4750'],
    ['host.lan:4750', '/dns/host.lan/tcp/4750'],
    ['host', '/dns/host/tcp/4750'],
    ['[fd00::7]:4750', '/ip6/fd00::7/tcp/4750'],
    ['fd00::7', '/ip6/fd00::7/tcp/4750'],
    [' /dns4/host.lan/tcp/4750 ', '/dns4/host.lan/tcp/4750'],
    ['/ip6/fd00::7/tcp/1', '/ip6/fd00::7/tcp/1'],
  ])('%s is parsed as %s, without a peer id', (text, addr) => {
    expect(parseBootstrapPeer(text)).toEqual({ addr });
  });

  it('keeps the peer id of a multiaddr', () => {
    expect(parseBootstrapPeer(`/ip4/10.0.0.1/tcp/4750/p2p/${peerId}`)).toEqual({
      addr: '/ip4/10.0.0.1/tcp/4750',
      peerId,
    });
  });

  it.each([
    '',
    'host:0',
    'host:65536',
    'host:port',
    '300.1.1.1:4750',
    '[host]:1',
    'a b:1',
    '-x:1',
    '/ip4/10.0.0.1/udp/4750',
    '/ip4/10.0.0.1/tcp/0',
    '/ip4/10.0.0.1',
    '/ip4/10.0.0.1/tcp/4750/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N',
    '/unix/x',
  ])('%j is rejected', (text) => {
    expect(() => parseBootstrapPeer(text)).toThrow(/invalid bootstrap address/);
  });
});

describe('the loader', () => {
  it('skips comments and blank lines, and logs the location of an invalid line', async () => {
    const { peers, log } = await load({
      text: '# peers\n\nhost-a:4750   # the old one\n:bad:\r\n[fd00::7]:4750\n',
    });
    expect(peers.map((e) => e.addr)).toEqual(['/dns/host-a/tcp/4750', '/ip6/fd00::7/tcp/4750']);
    expect(log.map((l) => l.fields)).toMatchObject([{ source: expect.stringMatching(/:4$/) }]);
  });

  it('reads a list whose first line is an IPv6 address in brackets', async () => {
    const { peers } = await load({ text: '[fd00::7]:4750\nhost:1\n' });
    expect(peers).toHaveLength(2);
  });

  it.each([
    ['["host-a:4750", "host-b"]'],
    ['{"peers": [{"address": "host-a:4750"}, "host-b:4750"]}'],
  ])('reads JSON: %s', async (text) => {
    const { peers } = await load({ text });
    expect(peers.map((e) => e.addr)).toEqual(['/dns/host-a/tcp/4750', '/dns/host-b/tcp/4750']);
  });

  it('combines an address with a separately given peer id', async () => {
    const { peers } = await load({
      text: JSON.stringify([{ address: 'host-a:4750', peerId }]),
    });
    expect(peers).toEqual([{ addr: '/dns/host-a/tcp/4750', peerId }]);
  });

  it('validates each item of a JSON list separately, and logs the invalid ones', async () => {
    const items = [
      { address: '192.168.1.7:4750', peerId },
      { address: '192.168.1.:4750', peerId },
      { address: 'host-c:4750', peerId: 'nobody' },
      { adress: 'host-d:4750' },
      7,
      'host-e:4750',
    ];
    for (const list of [items, { peers: items }]) {
      const { peers, log } = await load({ text: JSON.stringify(list) });
      expect(peers).toEqual([
        { addr: '/ip4/192.168.1.7/tcp/4750', peerId },
        { addr: '/dns/host-e/tcp/4750' },
      ]);
      const sources = log.map(({ fields }) => (fields as { source: string }).source);
      expect(sources.map((source) => source.slice(-3))).toEqual(['[1]', '[2]', '[3]', '[4]']);
    }
  });

  it('returns SRV names for a later lookup', async () => {
    const text = 'srv:lab.example\nhost-a\n';
    const { peers, services } = await load({ text, nodes: ['srv:lab.example', 'srv:b'] });
    expect(peers).toEqual([{ addr: '/dns/host-a/tcp/4750' }]);
    expect(services).toEqual(['lab.example', 'b']);
  });

  it('uses the other sources if a file is missing, malformed or too large, or an entry is invalid', async () => {
    const failing = [
      { path: join(folder, 'missing') },
      { path: folder },
      { text: '{"peers": 5}' },
      { text: '["unclosed"' },
      { text: 'x'.repeat(1_048_577) },
      { nodes: [':::'] },
    ];
    for (const source of failing) {
      const { peers, log } = await load({
        ...source,
        nodes: [...(source.nodes ?? []), 'good:4750'],
      });
      expect(peers).toEqual([{ addr: '/dns/good/tcp/4750' }]);
      expect(log.length, JSON.stringify(source).slice(0, 80)).toBeGreaterThan(0);
      expect(log.every((l) => l.level === 'warn')).toBe(true);
    }
  });

  it('removes duplicates and limits the number of peers', async () => {
    const many = Array.from({ length: 1_000 }, (_, i) => `h${i}`).join('\n');
    const { peers, log } = await load({ text: many });
    expect(peers).toHaveLength(256);
    expect(log).toMatchObject([{ level: 'warn', fields: { ignored: 744 } }]);
    expect((await load({ nodes: ['a', 'a:4750'] })).peers).toHaveLength(1);
  });
});
