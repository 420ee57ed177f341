/** Tests drift detection for the settings that should be the same on every host. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { loadConfig } from '../../src/config/load.ts';
import { compareSettings, driftWarnings, sharedSettings } from '../../src/config/shared.ts';

const host = async (name: string, env: Record<string, string> = {}) => {
  const effective = await loadConfig({ env: { HOME: `/home/${name}`, ...env } });
  return { peerId: name as PeerId, settings: sharedSettings(effective) };
};
const differing = (hosts: Parameters<typeof compareSettings>[0]) =>
  compareSettings(hosts).filter(({ same }) => !same);

describe('shared settings', () => {
  it('are announced only if they differ from the default', async () => {
    expect((await host('a')).settings).toEqual([]);
    const changed = await host('a', {
      BZZZ_ELECTION_TIMEOUT: '5000',
      BZZZ_KEY_REFRESH: '720h',
      BZZZ_DHT_BACKEND: 'local',
      BZZZ_ELECTION_WEIGHTS: 'uptime=1,capabilities=0,resources=0,network=0,experience=0',
    });
    expect(changed.settings).toEqual([
      ['dht.backend', 'local'],
      ['sessions.key_refresh', '30d'],
      ['election.timeout', '5s'],
      ['election.weights', 'uptime=1,capabilities=0,resources=0,network=0,experience=0'],
    ]);
    // With their longest values, this many settings still fit in an announcement with 16 addresses.
    expect(compareSettings([changed]).length).toBeLessThanOrEqual(16);
  });

  it('are compared across hosts, unlike per-host settings', async () => {
    const hosts = [
      await host('a', { BZZZ_NODE_NAME: 'a', BZZZ_LISTEN: '/ip4/10.0.0.1/tcp/1' }),
      await host('b', { BZZZ_ELECTION_TIMEOUT: '5s', BZZZ_LOG_LEVEL: 'debug' }),
      await host('c'),
    ];
    expect(differing(hosts)).toEqual([
      {
        key: 'election.timeout',
        same: false,
        values: [
          { value: '1s', hosts: ['a', 'c'] },
          { value: '5s', hosts: ['b'] },
        ],
      },
    ]);
    expect(driftWarnings(compareSettings(hosts), (peer) => `host-${peer}`).map(sentenceOf)).toEqual(
      [
        'election.timeout differs between hosts (1s on host-a, host-c; 5s on host-b); ' +
          'run `bzzz config diff` for details',
      ],
    );
  });

  it('report election timing that is set to its default, but not as drift', async () => {
    const b = await host('b', { BZZZ_ELECTION_TIMEOUT: '1000', BZZZ_REPLICATION: '5' });
    expect(b.settings).toEqual([['election.timeout', '1s']]);
    const all = compareSettings([await host('a'), b]);
    expect(all.filter(({ explicitDefault }) => explicitDefault !== undefined)).toEqual([
      {
        key: 'election.timeout',
        same: true,
        values: [{ value: '1s', hosts: ['a', 'b'] }],
        explicitDefault: ['b'],
      },
    ]);
    expect(driftWarnings(all, (peer) => peer)).toEqual([]);
  });

  it('list at most three hosts per value in a warning', async () => {
    const others = await Promise.all(['b', 'c', 'd', 'e', 'f'].map((name) => host(name)));
    const [warning] = driftWarnings(
      compareSettings([await host('a', { BZZZ_REPLICATION: '3' }), ...others]),
      (peer) => peer,
    ).map(sentenceOf);
    expect(warning).toContain('5 on b, c, d and 2 more; 3 on a');
  });

  it('ignore unknown names and invalid values from other hosts', async () => {
    const wrong = [
      ['node.name', 'x'],
      ['election.timeout', '\u001b[2J5s'],
      ['dht.replication', '99999'],
      ['__proto__', 'x'],
    ] as const;
    const hosts = [await host('a'), { peerId: 'b' as PeerId, settings: wrong }];
    expect(differing(hosts)).toEqual([]);
  });

  it('skip hosts that do not announce their settings', async () => {
    const a = await host('a', { BZZZ_REPLICATION: '3' });
    expect(differing([a, { peerId: 'old' as PeerId, settings: undefined }])).toEqual([]);
  });
});
