/** SIGHUP: settings that apply at once, settings that need a restart, and bad configurations. */

import { describe, expect, it } from 'vitest';
import { BackendMeter } from '../../../src/base/backend-meter.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { Switch } from '../../../src/base/switch.ts';
import type { EffectiveConfig } from '../../../src/config/config.ts';
import { LiveSettings } from '../../../src/config/live-settings.ts';
import { loadConfig } from '../../../src/config/load.ts';
import { ConfigReloader } from '../../../src/node/config-reload.ts';
import { Backends } from '../../../src/node/records/backends.ts';
import { EventLog } from '../../../src/system/log/events.ts';
import { systemClock } from '../../../src/system/system.ts';
import { quietLogger } from '../../support/world.ts';

type Env = Record<string, string>;
const read = (env: Env): Promise<EffectiveConfig> =>
  loadConfig({ env: { HOME: '/nowhere', ...env }, terminal: false });

async function setup(first: Env = {}) {
  const effective = await read(first);
  const { config } = effective;
  const env: { now: Env; error?: BzzzError } = { now: first };
  const hybrid: object[] = [];
  const events = new EventLog(systemClock);
  const one = (name: string, backend: 'mock' | 'real' | 'hybrid') => ({
    choice: new Switch(name, { backend, percent: 100 }),
    meter: new BackendMeter(name, () => {
      throw new Error('nobody asks');
    }),
    hybridBackend: 'real' as const,
  });
  const backends = new Backends({
    components: [
      ...[one('dht', config.dhtBackend), one('discovery', config.discoveryBackend)],
      ...[one('resolver', config.resolverBackend), one('sync', config.syncBackend)],
    ],
    emit: (kind, data) => events.emit(kind, data),
    log: quietLogger,
  });
  const liveSettings = new LiveSettings(config);
  const other: unknown[][] = [];
  const note = (...seen: unknown[]): void => void other.push(seen);
  liveSettings.onChange(({ announceInterval }) => note('announce', announceInterval));
  const reloading = new ConfigReloader(effective, {
    load: async () => {
      if (env.error !== undefined) throw env.error;
      return read(env.now);
    },
    setLogLevel: (level) => note('log', level),
    node: {
      backends,
      liveSettings,
      deps: { log: quietLogger, events },
      records: {
        backends: { configure: (options) => void hybrid.push(options) },
        resolver: { configure: (options) => note('cache', options) },
      },
      network: {
        announcer: {
          update: (state) => note('told', state),
        },
      },
    },
  });
  const chosen = () => backends.list().map(({ backend, percent }) => `${backend} ${percent}`);
  const reported: string[] = [];
  const emit = events.emit.bind(events);
  events.emit = (kind, data) => {
    reported.push(kind);
    emit(kind, data);
  };
  return { env, hybrid, backends, liveSettings, reloading, chosen, told: reported, other };
}

describe('reloading the configuration', () => {
  it('applies backends, rollout percentage, thresholds and intervals', async () => {
    const w = await setup();
    w.env.now = {
      BZZZ_DHT_BACKEND: 'dht',
      BZZZ_ROLLOUT_PERCENT: '30',
      BZZZ_DISCOVERY_BACKEND: 'local',
      BZZZ_SYNC_BACKEND: 'dht',
      BZZZ_RESOLVER_BACKEND: 'local',
      BZZZ_FALLBACK_THRESHOLD_ERRORS: '7',
      BZZZ_FALLBACK_BACKOFF: '250ms',
      BZZZ_HEALTH_CHECK_INTERVAL: '1s',
    };
    expect(await w.reloading.reload()).toEqual({
      applied: [
        'discovery.backend',
        'dht.backend',
        'dht.fallback.threshold_errors',
        'dht.fallback.backoff_ms',
        'dht.health_check_interval',
        'dht.rollout_percent',
        'sync.backend',
        'resolver.backend',
      ],
      needRestart: [],
    });
    expect(w.chosen()).toEqual(['real 30', 'mock 100', 'mock 100', 'real 100']);
    expect(w.liveSettings.current).toMatchObject({
      fallbackThresholdErrors: 7,
      healthCheckInterval: 1_000,
    });
    expect(w.hybrid).toMatchObject([
      { fallbackThresholdErrors: 7, fallbackBackoff: 250, healthCheckInterval: 1_000 },
    ]);
    expect(w.reloading.effective.config.rolloutPercent).toBe(30);
    expect(w.reloading.effective.origins.get('rolloutPercent')?.layer).toBe('env');
  });

  it('applies the settings of other components, and announces the shared ones to other hosts', async () => {
    const w = await setup();
    w.env.now = {
      BZZZ_LOG_LEVEL: 'debug',
      BZZZ_CACHE_MAX_BYTES: '1MiB',
      BZZZ_ANNOUNCE_INTERVAL: '2s',
      BZZZ_SESSION_TIMEOUT: '5s',
    };
    await w.reloading.reload();
    expect(w.other).toEqual([
      ['log', 'debug'],
      ['announce', 2_000],
      ['cache', expect.objectContaining({ cacheEnabled: true, cacheMaxBytes: 1_048_576 })],

      ['told', { settings: [['sessions.timeout', '5s']] }],
    ]);
    expect(w.liveSettings.current.sessionTimeout).toBe(5_000);
    await w.reloading.reload();
    expect(w.other.filter(([what]) => what === 'told')).toHaveLength(1);
  });

  it('also applies the legacy switch and the fallback setting', async () => {
    const w = await setup();
    for (const [env, backend] of [
      [{ BZZZ_USE_REAL_DHT: 'false' }, 'mock 100'],
      [{ BZZZ_FALLBACK_ON_ERROR: 'false' }, 'real 100'],
      [{}, 'hybrid 100'],
    ] as const) {
      w.env.now = env;
      await w.reloading.reload();
      expect(w.chosen()[0]).toBe(backend);
    }
  });

  it('asks for a restart when election timing that was set to its default is removed', async () => {
    const w = await setup({ BZZZ_ELECTION_TIMEOUT: '1s', BZZZ_REPLICATION: '5' });
    w.env.now = {};
    expect(await w.reloading.reload()).toEqual({ applied: [], needRestart: ['election.timeout'] });
    expect(w.other.filter(([what]) => what === 'told')).toEqual([]);
  });

  it('reports settings that need a restart on every reload, and does not apply them', async () => {
    const w = await setup();
    w.env.now = { BZZZ_REPLICATION: '3', BZZZ_ROLLOUT_PERCENT: '5' };
    const changed = { applied: ['dht.rollout_percent'], needRestart: ['dht.replication'] };
    expect(await w.reloading.reload()).toEqual(changed);
    expect(w.reloading.effective.config.replication).toBe(5);
    expect(await w.reloading.reload()).toEqual({ ...changed, applied: [] });
  });

  it("keeps an operator's backend switch unless the setting itself changed", async () => {
    const w = await setup();
    w.backends.isolate('dht');
    w.env.now = { BZZZ_FALLBACK_BACKOFF: '5s' };
    await w.reloading.reload();
    expect(w.backends.list()[0]).toMatchObject({ isolated: true });
    w.env.now = { BZZZ_DHT_BACKEND: 'dht' };
    await w.reloading.reload();
    expect(w.backends.list()[0]).toMatchObject({ isolated: false, backend: 'real' });
  });

  it('changes nothing and reports an error if the configuration is invalid', async () => {
    const w = await setup();
    w.env.error = new BzzzError('BAD_CONFIG', 'dht.backend = paper');
    expect(await w.reloading.reload()).toBeUndefined();
    expect(w.told).toEqual(['config.refused']);
    expect([w.chosen(), w.hybrid]).toEqual([Array(4).fill('hybrid 100'), []]);
    // The next valid configuration is applied.
    delete w.env.error;
    w.env.now = { BZZZ_DHT_BACKEND: 'mock' };
    expect((await w.reloading.reload())?.applied).toEqual(['dht.backend']);
    expect(w.told).toEqual(['config.refused', 'backend.switched', 'config.reloaded']);
  });

  it('serializes reloads however fast the signals arrive', async () => {
    const w = await setup();
    w.env.now = { BZZZ_DHT_BACKEND: 'mock' };
    const first = w.reloading.reload();
    const second = w.reloading.reload();
    expect((await first)?.applied).toEqual(['dht.backend']);
    expect((await second)?.applied).toEqual([]);
  });
});
