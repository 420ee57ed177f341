/**
 * Tests loading the configuration: parsing of every setting, error messages, and source precedence.
 */
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { settingsFile } from '../../scripts/package/settings.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import type { Config, EffectiveConfig, SettingKey } from '../../src/config/config.ts';
import { describeConfig, isGiven, SETTING_LIST, SETTINGS } from '../../src/config/config.ts';
import { settingRows } from '../../src/config/format.ts';
import { loadConfig } from '../../src/config/load.ts';
import { nearest } from '../../src/config/nearest.ts';
import { checkAgainstRoster } from '../../src/config/rules.ts';
import { formatDuration, parseDuration } from '../../src/config/values.ts';
import { DEFAULT_WEIGHTS } from '../../src/election/machine/weights.ts';

type Env = Record<string, string>;

let home: string;
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-config-'));
});
afterEach(() => rm(home, { recursive: true }));

const load = (env: Env = {}, flags: [SettingKey, string][] = []): Promise<EffectiveConfig> =>
  loadConfig({ env: { HOME: home, ...env }, flags: new Map(flags), terminal: false });

async function loadFile(text: string, env: Env = {}): Promise<EffectiveConfig> {
  const path = join(home, 'c.yaml');
  await writeFile(path, text, { mode: 0o600 });
  return load({ BZZZ_CONFIG: path, ...env });
}

async function refusal(work: Promise<unknown>): Promise<BzzzError> {
  const error = await work.then(
    () => expect.unreachable('was accepted'),
    (thrown: BzzzError) => thrown,
  );
  return error as BzzzError;
}

const PEER = '12D3KooWGyJpJDvJyEKWZ1mWBBvcVfEAc5K5mWvm1d8dS2nQ7vQb';

/** For each setting: a non-default input, its parsed value, and an invalid input. */
const TABLE: { readonly [K in SettingKey]: readonly [set: string, becomes: unknown, bad: string] } =
  {
    dataDir: ['/srv/bzzz', '/srv/bzzz', 'a\0b'],
    configFile: ['', undefined, ''],
    controlSocket: ['/run/b.sock', '/run/b.sock', 'a\0b'],
    groupSocket: ['/run/bzzz/g.sock', '/run/bzzz/g.sock', 'a\0b'],
    agentEnabled: ['no', false, '2'],
    nodeName: ['Kitchen-2.lan', 'Kitchen-2.lan', 'bell\u0007'],
    cluster: ['lab', 'lab', 'No Good'],
    invitationFile: ['/run/i', '/run/i', 'a\0b'],
    httpListen: ['127.0.0.1:8750', '127.0.0.1:8750', 'attic:8750'],
    httpNames: ['attic.home.arpa', ['attic.home.arpa'], 'a b'],
    httpCertificate: ['/etc/ssl/attic.pem', '/etc/ssl/attic.pem', 'a\0b'],
    httpKey: ['/etc/ssl/attic.key', '/etc/ssl/attic.key', 'a\0b'],
    keyPassphraseFile: ['/etc/p', '/etc/p', 'a\0b'],
    keyNewPassphraseFile: ['/etc/n', '/etc/n', 'a\0b'],
    listen: [
      '/ip4/10.0.0.1/tcp/1,/ip6/::/tcp/0',
      ['/ip4/10.0.0.1/tcp/1', '/ip6/::/tcp/0'],
      '10.0.0.1',
    ],
    announceAddrs: ['/dns4/a.lan/tcp/9', ['/dns4/a.lan/tcp/9'], '/ip4/300.1.1.1/tcp/9'],
    logLevel: ['debug', 'debug', 'loud'],
    logFormat: ['pretty', 'pretty', 'xml'],
    maxConnections: ['12', 12, '-1'],
    auditReads: ['on', true, 'maybe'],
    auditCapacity: ['4GiB', 4_294_967_296, '10'],
    ignoreWarnings: ['no-backup,voters', ['no-backup', 'voters'], 'key-cannot-sign'],
    notifyUrl: ['https://chat.example/hook', 'https://chat.example/hook', 'chat.example/hook'],
    notifyFormat: ['ntfy', 'text', 'xml'],
    notifyProxy: ['http://proxy.example:3128', 'http://proxy.example:3128', 'socks5://proxy'],
    snapshotDir: ['/mnt/snapshots', '/mnt/snapshots', 'a\0b'],
    snapshotKeep: ['3', 3, '0'],
    notifyDelay: ['2m', 120_000, '0s'],
    acme: ['off', false, 'maybe'],
    acmeDnsServers: ['10.0.0.1,[fd00::1]:5353', ['10.0.0.1', '[fd00::1]:5353'], '10.0.0.1:0'],
    acmeAllowedAddresses: ['::1,127.0.0.0/8', ['::1', '127.0.0.0/8'], '127.0.0.0/33'],
    metricsEnabled: ['off', false, 'maybe'],
    mdnsEnabled: ['no', false, '2'],
    bootstrapNodes: [
      `/ip4/10.0.0.1/tcp/4750/p2p/${PEER},host.lan:4750,[fe80::1]:4750,srv:b.lan`,
      [`/ip4/10.0.0.1/tcp/4750/p2p/${PEER}`, 'host.lan:4750', '[fe80::1]:4750', 'srv:b.lan'],
      'host.lan',
    ],
    bootstrapFile: ['/etc/peers', '/etc/peers', 'a\0b'],
    discoveryRefresh: ['5m', 300_000, 'soon'],
    announceInterval: ['250ms', 250, '121s'],
    dhtBackend: ['mock', 'mock', 'cloud'],
    useRealDht: ['true', true, 'perhaps'],
    discoveryBackend: ['local', 'mock', 'paper'],
    fallbackOnError: ['false', false, 'x'],
    fallbackThresholdErrors: ['7', 7, '0'],
    fallbackBackoff: ['2s', 2_000, '1 fortnight'],
    healthCheckInterval: ['1m', 60_000, '1y'],
    rolloutPercent: ['50', 50, '101'],
    replication: ['3', 3, '0'],
    republishInterval: ['2h', 7_200_000, '0'],
    dhtCapacity: ['1GiB', 1_073_741_824, '1TB'],
    storageCapacity: ['1.5 TB', 1_500_000_000_000, '10'],
    syncBackend: ['dht', 'real', 'all'],
    keepVersions: ['100', 100, '0'],
    keepAge: ['720h', 2_592_000_000, '0'],
    resolverBackend: ['local', 'mock', 'disk'],
    cacheEnabled: ['0', false, 'nope'],
    cacheTtl: ['30s', 30_000, '-5m'],
    cacheMaxBytes: ['1MiB', 1_048_576, '1 furlong'],
    useDistributedResolver: ['false', false, 'hm'],
    partyRole: ['observer', 'observer', 'king'],
    sessionTimeout: ['90s', 90_000, '2d'],
    delegateTtl: ['5m', 300_000, '16m'],
    keyRefresh: ['720h', 2_592_000_000, '0'],
    keyMaxAge: ['960h', 3_456_000_000, '0'],
    trustedFormerHosts: [`12D3KooW${'x'.repeat(44)}`, [`12D3KooW${'x'.repeat(44)}`], 'shed'],
    forbidMock: ['true', true, 'maybe'],
    policyProgram: ['/etc/bzzz/policy', '/etc/bzzz/policy', 'policy.sh'],
    electionEnabled: ['false', false, 'x'],
    heartbeatInterval: ['50ms', 50, '1ms'],
    electionTimeout: ['2s', 2_000, '1ms'],
    minTerm: ['1m', 60_000, 'x'],
    electionWeights: [
      'uptime=0,capabilities=.25,resources=0.25,network=0.25,experience=0.25',
      { uptime: 0, capabilities: 0.25, resources: 0.25, network: 0.25, experience: 0.25 },
      'uptime=1',
    ],
    autoPromote: ['false', false, 'x'],
    useRealConnector: ['false', false, 'x'],
    connectorBackend: ['real', 'real', 'x'],
    connectorTokenFile: ['/srv/tokens', '/srv/tokens', 'a\0b'],
    connectorEndpoints: [
      '/run/a.sock,http://127.0.0.1:1/',
      ['/run/a.sock', 'http://127.0.0.1:1/'],
      'x',
    ],
    connectorFallback: ['false', false, 'x'],
    connectorTimeout: ['250', 250, 'x'],
    connectorRetryAttempts: ['9', 9, 'x'],
  };

describe('settings', () => {
  it('have unique variable names and cover all documented variables', () => {
    const names = SETTING_LIST.map(([, s]) => s.env);
    expect(new Set(names).size).toBe(names.length);
    expect(names.length).toBeGreaterThan(25);
    const flags = SETTING_LIST.map(([, s]) => s.flag);
    expect(new Set(flags).size).toBe(flags.length);
  });

  for (const [key, setting] of SETTING_LIST) {
    if (key === 'configFile') continue;
    const [set, becomes, bad] = TABLE[key];
    it(`${setting.env}: takes effect and records its origin`, async () => {
      const { config, origins } = await load({ [setting.env]: set });
      expect(config[key]).toEqual(becomes);
      expect(origins.get(key)).toEqual({ layer: 'env', label: `env ${setting.env}` });
    });
    it(`${setting.env}: a bad value gives an error that names the variable and the expected form`, async () => {
      const error = await refusal(load({ [setting.env]: bad }));
      expect(error.code).toBe('BAD_CONFIG');
      expect(error.exit).toBe(2);
      expect(error.message).toContain(setting.env);
      expect(error.message).toContain('expected');
    });
    it(`${setting.yaml}: gives the same value when set in the file`, async () => {
      if (key === 'dataDir') return;
      const [first, ...rest] = setting.yaml.split('.').reverse();
      const inner = `${first}: ${JSON.stringify(set)}`;
      const text = rest.reduce((body, word) => `${word}:\n${body.replace(/^/gm, '  ')}`, inner);
      const { config, origins } = await loadFile(text);
      expect(config[key]).toEqual(becomes);
      expect(origins.get(key)?.label).toBe(`file ${home}/c.yaml: ${setting.yaml}`);
    });
  }

  it('have the documented defaults', async () => {
    const { config } = await load();
    const dir = `${home}/.local/share/bzzz`;
    const documented: Partial<Config> = {
      dataDir: dir,
      configFile: `${dir}/config.yaml`,
      controlSocket: `${dir}/control.sock`,
      httpListen: 'auto',
      listen: ['/ip4/0.0.0.0/tcp/4750', '/ip6/::/tcp/4750'],
      logLevel: 'info',
      logFormat: 'json',
      maxConnections: 300,
      auditReads: false,
      auditCapacity: 268_435_456,
      ignoreWarnings: [],
      notifyFormat: 'auto',
      notifyDelay: 30_000,
      snapshotKeep: 14,
      acme: true,
      acmeDnsServers: [],
      acmeAllowedAddresses: [],
      metricsEnabled: true,
      mdnsEnabled: true,
      discoveryRefresh: 30_000,
      announceInterval: 120_000,
      discoveryBackend: 'hybrid',
      dhtBackend: 'hybrid',
      fallbackOnError: undefined,
      fallbackThresholdErrors: 3,
      fallbackBackoff: 1_000,
      healthCheckInterval: 300_000,
      rolloutPercent: 100,
      replication: 5,
      republishInterval: 3_600_000,
      dhtCapacity: 268_435_456,
      storageCapacity: 34_359_738_368,
      cacheEnabled: true,
      cacheTtl: 300_000,
      cacheMaxBytes: 67_108_864,
      syncBackend: 'hybrid',
      keepAge: 7_776_000_000,
      resolverBackend: 'hybrid',
      sessionTimeout: 60_000,
      delegateTtl: 900_000,
      trustedFormerHosts: [],
      electionEnabled: true,
      heartbeatInterval: 100,
      electionTimeout: 1_000,
      minTerm: 30_000,
      electionWeights: {
        uptime: 0.3,
        capabilities: 0.2,
        resources: 0.2,
        network: 0.15,
        experience: 0.15,
      },
      autoPromote: true,
      useRealConnector: true,
      connectorFallback: false,
      connectorTimeout: 5_000,
      connectorRetryAttempts: 3,
    };
    expect(config).toMatchObject(documented);
  });

  it('derive default paths from XDG_DATA_HOME or from the configured data directory', async () => {
    const xdg = await load({ XDG_DATA_HOME: '/x' });
    expect(xdg.config.controlSocket).toBe('/x/bzzz/control.sock');
    const relative = await load({ XDG_DATA_HOME: 'x' });
    expect(relative.config.dataDir).toBe(`${home}/.local/share/bzzz`);
    const moved = await load({ BZZZ_DATA_DIR: '/y' });
    expect(moved.config.controlSocket).toBe('/y/control.sock');
    expect(moved.config.configFile).toBe('/y/config.yaml');
  });

  it('refuse an unknown name without a value', async () => {
    await expect(loadFile('polcy.program:')).rejects.toThrow('unknown setting');
  });

  it('treat an empty variable as unset', async () => {
    const { config, origins } = await load({ BZZZ_MAX_CONNECTIONS: '' });
    expect(config.maxConnections).toBe(300);
    expect(origins.get('maxConnections')?.layer).toBe('default');
  });
});

describe('writing out the defaults', () => {
  const ROWS = SETTING_LIST.filter(([, { selectsHost }]) => !selectsHost);
  const line = (yaml: string, value: string): string =>
    `${yaml}: ${value === '' || value === 'none' ? '' : JSON.stringify(value)}`;

  /** Everything that code can learn about the settings, apart from where they are written. */
  async function behavior(lines: readonly string[], terminal: boolean) {
    const env = { HOME: home };
    const effective = await loadConfig({ env, terminal, fileText: lines.join('\n') });
    const given = ROWS.filter(([key]) => isGiven(effective, key)).map(([key]) => key);
    return {
      config: effective.config,
      given,
    };
  }

  it.each<[string, () => Promise<readonly string[]>]>([
    ['the reference', async () => ROWS.map(([, { yaml, defaultText }]) => line(yaml, defaultText))],
    ['the packaged file', async () => settingsFile().match(/(?<=^#)\S+:.*/gm) ?? []],
    [
      'config show',
      async () =>
        settingRows(await load())
          .filter(([yaml]) => ROWS.some(([, setting]) => setting.yaml === yaml))
          .map(([yaml = '', value = '']) => line(yaml, value)),
    ],
  ])('from %s changes nothing, whichever other setting is set', async (_, written) => {
    const defaults = await written();
    expect(defaults.length).toBeGreaterThan(60);
    expect(await behavior(defaults, true)).toEqual(await behavior([], true));
    for (const [key, { yaml }] of ROWS) {
      const own = line(yaml, TABLE[key][0]);
      const others = defaults.filter((text) => !text.startsWith(`${yaml}:`));
      expect(await behavior([own, ...others], false), own).toEqual(await behavior([own], false));
    }
  });

  it('overrides a value from a source with lower precedence', async () => {
    const effective = await loadFile('election.timeout: 5s', { BZZZ_ELECTION_TIMEOUT: 'auto' });
    expect(effective.config.electionTimeout).toBe(1_000);
    expect(isGiven(effective, 'electionTimeout')).toBe(false);
    expect((await load({ BZZZ_GROUP_SOCKET: 'auto' })).config.groupSocket).toBe('off');
  });

  it.each([
    ['httpListen', 'off'],
    ['groupSocket', 'off'],
    ['electionTimeout', '1s'],
    ['heartbeatInterval', '100ms'],
    ['fallbackOnError', 'true'],
    ['dhtBackend', 'hybrid'],
    ['resolverBackend', 'hybrid'],
    ['nodeName', 'auto'],
  ] as const)('differs from %s = %s, which keeps its released meaning', async (key, value) => {
    expect(isGiven(await load({}, [[key, value]]), key)).toBe(true);
  });
});

describe('precedence: flag > environment > file > default', () => {
  const file = 'log:\n  level: warn\n';
  it.each([
    ['default', {}, [], '', 'info', 'default'],
    ['file', {}, [], file, 'warn', 'file'],
    ['environment', { BZZZ_LOG_LEVEL: 'error' }, [], file, 'error', 'env'],
    ['flag', { BZZZ_LOG_LEVEL: 'error' }, [['logLevel', 'debug']], file, 'debug', 'flag'],
  ] as const)('%s', async (_name, env, flags, text, value, layer) => {
    const path = join(home, 'c.yaml');
    await writeFile(path, text, { mode: 0o600 });
    const list = flags.map(([k, v]) => [k, v] as [SettingKey, string]);
    const effective = await load({ ...env, BZZZ_CONFIG: path }, list);
    expect(effective.config.logLevel).toBe(value);
    expect(effective.origins.get('logLevel')?.layer).toBe(layer);
  });

  it('rejects a bad value even if a higher-precedence source overrides it', async () => {
    const error = await refusal(loadFile('log:\n  level: loud\n', { BZZZ_LOG_LEVEL: 'info' }));
    expect(error.message).toContain('log.level');
  });
});

describe('configuration errors', () => {
  it.each(['BZZZ', 'BZZZ_BOOTSTRAP', 'RUSTLE_API'])(
    'ignore the variables that Kubernetes injects for the service %s',
    async (service) => {
      const env = {
        [`${service}_SERVICE_HOST`]: '10.96.0.7',
        [`${service}_SERVICE_PORT`]: '4750',
        [`${service}_SERVICE_PORT_PEERS_2`]: '4750',
        [`${service}_PORT`]: 'tcp://10.96.0.7:4750',
        [`${service}_PORT_4750_TCP`]: 'tcp://10.96.0.7:4750',
        [`${service}_PORT_4750_TCP_PROTO`]: 'tcp',
        [`${service}_PORT_4750_TCP_PORT`]: '4750',
        [`${service}_PORT_4750_TCP_ADDR`]: '10.96.0.7',
      };
      expect((await load(env)).config).toEqual((await load()).config);
    },
  );

  it('ignore the variables that `bzzz watch --exec` sets', async () => {
    const env = {
      BZZZ_ADDRESS: 'a',
      BZZZ_PATH: 'c',
      BZZZ_VERSION: '1',
      BZZZ_PIN: 'b',
      BZZZ_KIND: 'put',
    };
    expect((await load(env)).config).toEqual((await load()).config);
  });

  it.each([
    ['BZZZ_PORT', '4751'],
    ['BZZZ_LISTEN_PORT', '4751'],
    ['BZZZ_SERVICE', 'on'],
    ['BZZZ_HOST', '10.0.0.1'],
  ])('report %s=%s although it resembles an injected variable', async (name, value) => {
    expect((await refusal(load({ [name]: value }))).message).toContain(`env ${name}: unknown`);
  });

  it.each([
    ['BZZZ_LOG_LEVLE', 'BZZZ_LOG_LEVEL'],
    ['BZZZ_DHT_BOOTSTRAP_NODE', 'BZZZ_DHT_BOOTSTRAP_NODES'],
    ['RUSTLE_TIMEOUT', 'RUSTLE_TIMEOUT_MS'],
  ])('suggest the nearest variable for %s', async (wrong, right) => {
    const error = await refusal(load({ [wrong]: '1' }));
    expect(error.message).toContain(`env ${wrong}`);
    expect(error.message).toContain(right);
  });

  it('report an unknown YAML key at any depth', async () => {
    const error = await refusal(loadFile('dht:\n  fallback:\n    enable: true\n'));
    expect(error.message).toContain(`file ${home}/c.yaml: dht.fallback.enable`);
    expect(error.message).toContain('dht.fallback.enabled');
  });

  it.each([
    ['audit.reads=true\n', 'c.yaml must contain "key: value" lines'],
    ['audit.reads:true\n', 'c.yaml must contain "key: value" lines'],
    ['BZZZ_AUDIT_READS: true\n', 'use audit.reads in the configuration file'],
  ])('explain how to fix the line %j', async (text, advice) => {
    expect((await refusal(loadFile(text))).message).toContain(advice);
  });

  it('report all problems at once', async () => {
    const error = await refusal(load({ BZZZ_LOG_LEVEL: 'x', BZZZ_CACHE_TTL: 'y', BZZZ_Q: 'z' }));
    expect(error.details.problems).toHaveLength(3);
    expect(error.why).toContain('also: ');
  });

  it('ignore the variables of other programs', async () => {
    await expect(load({ RUST_LOG: 'x', PATH: '/bin', bzzz_x: '1' })).resolves.toBeDefined();
  });

  it.each([
    ['invalid YAML', 'a: [1'],
    ['a duplicate key', 'log:\n  level: info\n  level: warn\n'],
    ['an alias', 'a: &x 1\nlog: *x\n'],
    ['a top-level list', '- 1\n'],
    ['a scalar in place of a mapping', 'dht: 5\n'],
    ['a mapping in place of a scalar', 'log:\n  level:\n    a: 1\n'],
    ['__proto__', '__proto__:\n  polluted: 1\n'],
    ['the path of the file itself', 'node:\n  config: /x\n'],
  ])('report a file with %s', async (_name, text) => {
    const error = await refusal(loadFile(text));
    expect(error.code).toBe('BAD_CONFIG');
    expect(error.message).toContain('c.yaml');
    expect(({} as Record<string, unknown>).polluted).toBeUndefined();
  });

  it('report a missing file only if its path was given explicitly', async () => {
    const error = await refusal(load({ BZZZ_CONFIG: '/nowhere/c.yaml' }));
    expect(error.message).toContain('/nowhere/c.yaml');
    await expect(load({ BZZZ_DATA_DIR: home })).resolves.toBeDefined();
  });

  it('report a file that other users can write', async () => {
    const path = join(home, 'c.yaml');
    await writeFile(path, '', { mode: 0o600 });
    await chmod(path, 0o620);
    const error = await refusal(load({ BZZZ_CONFIG: path }));
    expect(error.code).toBe('LOOSE_PERMISSIONS');
    expect(error.message).toContain(path);
  });

  it('report a default file that names a different data directory', async () => {
    await writeFile(join(home, 'config.yaml'), 'node:\n  data_dir: /elsewhere\n', { mode: 0o600 });
    const error = await refusal(load({ BZZZ_DATA_DIR: home }));
    expect(error.message).toMatch(/data_dir.*conflicts with.*BZZZ_CONFIG/);
    const named = await loadFile('node:\n  data_dir: /elsewhere\n');
    expect(named.config.controlSocket).toBe('/elsewhere/control.sock');
  });
});

describe('documented YAML keys', () => {
  const dht = `dht:
  enabled: true
  backend: hybrid
  bootstrap_nodes: ["10.0.0.1:4750"]
  fallback: {enabled: true, threshold_errors: 5, backoff_ms: 700}
`;
  const connector = `connector:
  enabled: true
  backend: hybrid
  endpoints: [/run/x.sock]
  fallback: {enabled: true, timeout_ms: 900}
`;
  const indent = (text: string): string => text.replace(/^(?=.)/gm, '  ');
  const expected = {
    dhtBackend: 'hybrid',
    bootstrapNodes: ['10.0.0.1:4750'],
    fallbackOnError: true,
    fallbackThresholdErrors: 5,
    fallbackBackoff: 700,
    connectorBackend: 'hybrid',
    connectorEndpoints: ['/run/x.sock'],
    connectorTimeout: 900,
  };

  it('are accepted at the top level and under the roots bzzz and rustle', async () => {
    expect((await loadFile(dht + connector)).config).toMatchObject(expected);
    const rooted = `bzzz:\n${indent(dht)}rustle:\n${indent(connector)}`;
    expect((await loadFile(rooted)).config).toMatchObject(expected);
  });

  it('are rejected under the wrong root or when given twice', async () => {
    const wrong = await refusal(loadFile(`rustle:\n${indent(dht)}`));
    expect(wrong.message).toContain('rustle.dht.enabled');
    const twice = await refusal(loadFile(`${dht}bzzz:\n${indent(dht)}`));
    expect(twice.message).toMatch(/bzzz\.dht\.enabled duplicates .*dht\.enabled/);
  });
});

describe('BZZZ_USE_REAL_DHT', () => {
  it.each([
    [{ BZZZ_USE_REAL_DHT: 'false' }, 'mock'],
    [{ BZZZ_USE_REAL_DHT: 'true' }, 'hybrid'],
    [{ BZZZ_USE_REAL_DHT: 'true', BZZZ_FALLBACK_ON_ERROR: 'false' }, 'real'],
    [{ BZZZ_FALLBACK_ON_ERROR: 'false' }, 'real'],
    [{ BZZZ_FALLBACK_ON_ERROR: 'false', BZZZ_DHT_BACKEND: 'local' }, 'mock'],
    [{ BZZZ_DHT_BACKEND: 'local' }, 'mock'],
    [{ BZZZ_DHT_BACKEND: 'dht' }, 'real'],
    [{ BZZZ_DHT_BACKEND: 'real', BZZZ_USE_REAL_DHT: 'true' }, 'real'],
    [{ BZZZ_DHT_BACKEND: 'real', BZZZ_FALLBACK_ON_ERROR: 'true' }, 'hybrid'],
  ] as [Env, string][])('%o selects the backend %s', async (env, backend) => {
    expect((await load(env)).config.dhtBackend).toBe(backend);
  });

  it("overrides the file's backend and is shown as its origin", async () => {
    const effective = await loadFile('dht:\n  backend: hybrid\n', { BZZZ_USE_REAL_DHT: 'false' });
    expect(effective.config.dhtBackend).toBe('mock');
    const shown = describeConfig(effective).find((s) => s.key === 'dht.backend');
    expect(shown).toEqual({ key: 'dht.backend', value: 'mock', origin: 'env BZZZ_USE_REAL_DHT' });
  });
});

describe('BZZZ_USE_DISTRIBUTED_RESOLVER', () => {
  it.each([
    [{ BZZZ_USE_DISTRIBUTED_RESOLVER: 'false' }, 'mock'],
    [{ BZZZ_USE_DISTRIBUTED_RESOLVER: 'true' }, 'hybrid'],
    [{ BZZZ_RESOLVER_BACKEND: 'dht', BZZZ_USE_DISTRIBUTED_RESOLVER: 'true' }, 'real'],
    [{}, 'real'],
  ] as [Env, string][])(
    '%o overrides a file that says dht, and selects %s',
    async (env, backend) => {
      const { config } = await loadFile('resolver:\n  backend: dht\n', env);
      expect(config.resolverBackend).toBe(backend);
    },
  );
});

describe('a conflict error names both sides', () => {
  it.each([
    [{ BZZZ_USE_REAL_DHT: 'true', BZZZ_DHT_BACKEND: 'mock' }, 'dht.enabled', 'dht.backend'],
    [{ BZZZ_USE_REAL_DHT: 'false', BZZZ_DHT_BACKEND: 'hybrid' }, 'dht.enabled', 'dht.backend'],
    [
      { BZZZ_USE_DISTRIBUTED_RESOLVER: 'false', BZZZ_RESOLVER_BACKEND: 'hybrid' },
      'BZZZ_USE_DISTRIBUTED_RESOLVER',
      'BZZZ_RESOLVER_BACKEND',
    ],
    [
      { BZZZ_DHT_BACKEND: 'hybrid', BZZZ_FALLBACK_ON_ERROR: 'false' },
      'BZZZ_DHT_BACKEND',
      'BZZZ_FALLBACK_ON_ERROR',
    ],
    [
      { BZZZ_HEARTBEAT_INTERVAL: '600ms', BZZZ_ELECTION_TIMEOUT: '1s' },
      'BZZZ_HEARTBEAT_INTERVAL',
      'BZZZ_ELECTION_TIMEOUT',
    ],
    [
      { RUSTLE_USE_REAL_CONNECTOR: 'true', RUSTLE_CONNECTOR_BACKEND: 'mock' },
      'RUSTLE_USE_REAL_CONNECTOR',
      'RUSTLE_CONNECTOR_BACKEND',
    ],
  ] as [Env, string, string][])('%o', async (env, one, other) => {
    const error = await refusal(load(env));
    expect(error.code).toBe('BAD_CONFIG');
    expect(error.message).toContain(one);
    expect(error.message).toContain(other);
  });

  it('when the role or cluster name differs from the roster', async () => {
    const effective = await load({ BZZZ_PARTY_ROLE: 'observer', BZZZ_CLUSTER: 'lab' });
    const check = (clusterName: string, role: 'observer' | 'persistent' | undefined) => () =>
      checkAgainstRoster(effective, { clusterName, role });
    expect(check('lab', 'observer')).not.toThrow();
    expect(check('lab', undefined)).not.toThrow();
    expect(check('lab', 'persistent')).toThrow(/BZZZ_PARTY_ROLE.*does not match the roster/);
    expect(check('home', 'observer')).toThrow(/BZZZ_CLUSTER.*does not match the roster/);
  });
});

describe('election weights', () => {
  const rest = 'capabilities=0.2,resources=0.2,network=0.15,experience=0.15';

  it.each([
    [`uptime=-0.3,${rest}`, 'uptime=-0.3 is not a non-negative number'],
    [`uptime=much,${rest}`, 'uptime=much is not a non-negative number'],
    [`uptime=1e0,${rest}`, 'uptime=1e0 is not a non-negative number'],
    [`uptme=0.3,${rest}`, 'unknown weight uptme (did you mean uptime?)'],
    [`__proto__=0.3,${rest}`, 'unknown weight __proto__'],
    [`uptime=0.3,uptime=0.3,${rest}`, 'uptime is specified twice'],
    [`uptime,${rest}`, 'uptime is not in the format NAME=WEIGHT'],
    [rest, 'missing uptime'],
    [`uptime=0.300002,${rest}`, 'the weights add up to 1.000002'],
    [`uptime=0.2999,${rest}`, 'the weights add up to 0.9999'],
  ])('%s: the error names the entry and the variable', async (text, message) => {
    const error = await refusal(load({ BZZZ_ELECTION_WEIGHTS: text }));
    expect(error.code).toBe('BAD_CONFIG');
    expect(error.message).toContain(
      `env BZZZ_ELECTION_WEIGHTS: invalid value "${text.slice(0, 20)}`,
    );
    expect(error.message).toContain(`: ${message}; expected five`);
  });

  it('default to those of the election module', async () => {
    expect((await load()).config.electionWeights).toEqual(DEFAULT_WEIGHTS);
  });

  it('must add up to 1 within 1e-6', async () => {
    const { config } = await load({ BZZZ_ELECTION_WEIGHTS: `uptime=0.3000009,${rest}` });
    expect(config.electionWeights.uptime).toBe(0.3000009);
  });

  it('can be written as a YAML mapping, list or string, unlike other settings', async () => {
    const weights = {
      uptime: 0.6,
      capabilities: 0.1,
      resources: 0.1,
      network: 0.1,
      experience: 0.1,
    };
    const entries = Object.entries(weights).map(([k, v]) => `${k}=${v}`);
    for (const yaml of [JSON.stringify(weights), JSON.stringify(entries), `"${entries}"`]) {
      const { config } = await loadFile(`election:\n  weights: ${yaml}\n`);
      expect(config.electionWeights).toEqual(weights);
    }
    const deep = await refusal(loadFile('election:\n  weights: {uptime: {a: 1}}\n'));
    expect(deep.message).toContain('election.weights');
    const other = await refusal(loadFile('election:\n  timeout: {a: 1}\n'));
    expect(other.message).toContain('a mapping');
  });
});

describe('values', () => {
  it('parses every duration that it formats', () => {
    for (const ms of [0, 1, 250, 999, 1_000, 1_500, 60_000, 90_000, 3_600_000, 86_400_000]) {
      expect(parseDuration(formatDuration(ms))).toBe(ms);
    }
    expect(parseDuration('1.5s')).toBe(1_500);
    for (const bad of ['', 's', '-1s', '1e9', '1s2', '٣s', ' ', '1x', true]) {
      expect(parseDuration(bad)).toBeUndefined();
    }
  });

  it('suggests a word only if it is similar', () => {
    expect(nearest('stauts', ['status', 'peers'])).toBe('status');
    expect(nearest('frobnicate', ['status', 'peers'])).toBeUndefined();
    expect(nearest('x'.repeat(10_000), ['status'])).toBeUndefined();
  });

  it('shows the path of a secret, never its contents', async () => {
    const path = join(home, 'pass');
    await writeFile(path, 'correct horse', { mode: 0o600 });
    const shown = JSON.stringify(describeConfig(await load({ BZZZ_KEY_PASSPHRASE_FILE: path })));
    expect(shown).toContain(path);
    expect(shown).not.toContain('correct horse');
    expect(SETTINGS.keyPassphraseFile.secret).toBe(true);
  });
});
