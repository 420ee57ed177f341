/**
 * Compares the time of a lego order (http-01) against three daemons with that against Caddy's
 * built-in ACME server, interleaved. The target is a ratio of at most 2. Both are restarted for each
 * size of the inventory, and the first order after the start is reported separately. Caddy has its
 * defaults and stores only the measured certificates. Needs root, lego and Caddy.
 *
 * The result is the median of the ratios of the turns, which are 200 ms apart. Both times include
 * lego's startup and its own pause of about 55 ms, so the servers alone differ by more. The first order
 * is several times slower, because V8 has not optimized the signing code yet. It can overlap with the
 * holders' ECDSA setup, and for the first size it includes registering the account. Caddy runs in
 * lego's network namespace, and each daemon in its own.
 *
 * Options: --certificates 0,1000,10000 (ascending)  --runs 31
 */
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { KeyId, PeerId } from '../src/base/brands.ts';
import type { AuthorityView } from '../src/ca/api-schemas.ts';
import { formatOf } from '../src/ca/key/format.ts';
import { CaState } from '../src/ca/state/ca-state.ts';
import { CA_TABLE } from '../src/ca/state/rows.ts';
import { pemText } from '../src/ca/x509/pem.ts';
import { dataDirPaths } from '../src/storage/datadir.ts';
import { openStore } from '../src/storage/store.ts';
import { systemClock } from '../src/system/system.ts';
import { testCa } from '../test/ca/support.ts';
import { AcmeLan, CA_URL, DIRECTORY } from '../test/support/acme-lan.ts';
import { withApprovals } from '../test/support/approvals.ts';
import bundle from '../test/support/bundle.ts';
import { until } from '../test/support/cluster.ts';
import { memoryKeyValue, quietLogger } from '../test/support/world.ts';
import { cpuMs } from './cpu.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, round } from './stats.ts';

const TARGET = 2;
/** Keeps the work that follows one server's order, such as replication, out of the other's time. */
const PAUSE_MS = 200;

const { values } = parseArgs({
  options: {
    certificates: { type: 'string', default: '0,1000,10000' },
    runs: { type: 'string', default: '31' },
  },
});

const SERVERS = {
  bzzz: { directory: DIRECTORY, root: 'tls.crt' },
  caddy: {
    directory: 'https://caddy-ca.lab:9443/acme/local/directory',
    root: '.local/share/caddy/pki/authorities/local/root.crt',
  },
};
type Server = keyof typeof SERVERS;

const CADDYFILE = `{
  admin off
  skip_install_trust
  auto_https disable_redirects
}
caddy-ca.lab:9443 {
  tls internal
  acme_server
}
`;

bundle();
const lan = new AcmeLan();
const ca = testCa({ url: CA_URL });
let orders = 0;

/** The key is imported, so that this process can sign the certificates of the inventory. */
async function createCa(): Promise<void> {
  const { nodes, founder } = lan.cluster;
  const [key, root] = [lan.path('tls.key'), lan.path('tls.crt')];
  writeFileSync(key, ca.privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  writeFileSync(root, pemText('certificate', ca.root()));
  await founder.json(['key', 'import', key, '--name', 'tls', '--threshold', '2', '--parties', '3']);
  const rules = ['--names', '*.lab', '--acme', '7d', '--url', CA_URL];
  const adopted = founder.json(['cert', 'adopt', 'tls', '--ca-cert', root, ...rules, '--yes=tls']);
  await withApprovals(nodes, 'tls', adopted);
  const { keyId } = await founder.get<{ keyId: KeyId }>('/v1/ca/tls');
  Object.assign(ca.key, { keyId });
}

/** Stops the daemons, adds certificates to their databases, and starts them again. */
async function restartWith(total: number): Promise<void> {
  const { nodes, founder } = lan.cluster;
  const { usage } = await founder.get<AuthorityView>('/v1/ca/tls');
  const rows = new Map<string, Uint8Array>();
  const deps = { kv: memoryKeyValue(rows), clock: systemClock, log: quietLogger, formatOf };
  const { inventory } = await CaState.open(ca.key, deps);
  for (let i = usage.rows; i < total; i++) {
    const certificate = ca.signed(ca.leaf(`stored${i}.lab`));
    const by = String(i).padStart(43, 'A');
    await inventory.add([{ certificate, source: 'acme', via: founder.peerId as PeerId, by }]);
  }
  await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
  for (const { dataDir } of nodes) {
    const store = await openStore(dataDirPaths(dataDir).db, 'existing');
    await store.root
      .sub(CA_TABLE)
      .batch([...rows].map(([key, value]) => ({ type: 'put', key, value })));
    await store.close();
  }
  await Promise.all(nodes.map((node) => node.start()));
  await lan.cluster.meshed();
}

/** The shell measures the time, so that entering the namespace does not dilute the ratio. */
async function order(server: Server): Promise<readonly number[]> {
  const { directory, root } = SERVERS[server];
  const microseconds = await lan.must(`start=$EPOCHREALTIME
    LEGO_CA_CERTIFICATES=${root} lego --server ${directory} --accept-tos --email root@ca.lab \
      --http -d host${orders++}.lab run >&2
    echo $((\${EPOCHREALTIME/.} - \${start/.}))`);
  await sleep(PAUSE_MS);
  return [Number(microseconds) / 1_000];
}

async function measure(): Promise<void> {
  await using reference = lan.spawn('caddy run --config Caddyfile');
  for (const { directory, root } of Object.values(SERVERS)) {
    const responds = () => lan.must(`curl -fsS --cacert ${root} ${directory}`);
    await until(() => `${directory}\n${reference.log}`, responds, 60_000, 250);
  }
  const { usage } = await lan.cluster.founder.get<AuthorityView>('/v1/ca/tls');
  const servers = ['bzzz', 'caddy'] as const;
  const first = await interleave(servers, 1, order);
  const [firstBzzz = 0, firstCaddy = 0] = servers.flatMap((server) => first.get(server) ?? []);
  const before = lan.cluster.nodes.map((node) => ({ node, ms: cpuMs(node) }));
  const times = await interleave(servers, Number(values.runs), order);
  const [bzzz = [], caddy = []] = servers.map((server) => times.get(server));
  const median = medianOf(bzzz.map((ms, i) => ms / (caddy[i] ?? Number.NaN)));
  report('acme', {
    certificates: usage.rows,
    first_ms: { bzzz: round(firstBzzz), caddy: round(firstCaddy) },
    first_ratio: round(firstBzzz / firstCaddy),
    bzzz_ms: quantiles(bzzz),
    caddy_ms: quantiles(caddy),
    daemon_cpu_ms_per_order: before.map(({ node, ms }) => round((cpuMs(node) - ms) / bzzz.length)),
    ...median,
    meets_target: median.ratio <= TARGET,
  });
}

try {
  await lan.start();
  await createCa();
  writeFileSync(lan.path('Caddyfile'), CADDYFILE);
  // Otherwise the server that goes first would pay for reading lego from the disk.
  await lan.must('lego --version');
  for (const total of values.certificates.split(',').map(Number)) {
    await restartWith(total);
    await measure();
  }
} finally {
  await lan.stop();
}
