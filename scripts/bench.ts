/** `npm run bench`: runs the benchmark bench/NAME.ts. */

import { join } from 'node:path';
import { topComment } from './program.ts';
import { root } from './root.ts';
import { choose, isHelp, runProgram, type Subcommands } from './subcommands.ts';

const BENCHMARKS: Subcommands<unknown> = {
  noun: 'benchmark',
  usage: `npm run bench -- NAME [OPTION...]

Runs a benchmark. Run "npm run build" first. "NAME --help" describes a benchmark and its options.`,
  choices: {
    all: { summary: 'The figures of docs/performance.md, in about half an hour' },
    acme: { summary: "An ACME order with lego, against Caddy's ACME server" },
    agent: { summary: "Git signing and SSH login, against OpenSSH's agent" },
    'anti-entropy': { summary: 'Traffic of a join and of a pass over the stored records' },
    audit: { summary: 'The cost of the audit log' },
    backends: { summary: 'Reads and writes on the network backends, against the local ones' },
    burst: { summary: 'Bursts and overload through the client library, against Vault and etcd' },
    command: { summary: 'Startup time of the command line' },
    confined: { summary: 'Signing with 256 MiB and half a CPU per daemon' },
    consistency: { summary: 'Writes, reads and signing, against etcd or the previous release' },
    coordination: { summary: 'Expiring values, locks, counters and listings, against etcd' },
    core: { summary: 'The targets for signing, puts, startup, encryption and an idle cluster' },
    cost: { summary: 'Signing latency, throughput and CPU time' },
    decrypt: { summary: 'Decryption with SOPS and age' },
    ecdsa: { summary: 'ECDSA latency and throughput' },
    failover: { summary: 'Leader failover, against etcd' },
    'failover-at-rest': { summary: 'Leader failover in an idle cluster' },
    'false-refusals': { summary: 'How often harmless raw messages are refused' },
    'faulty-member': { summary: 'Signing rate while one member misuses every protocol' },
    features: { summary: 'Every feature through the HTTP API, the library and the command' },
    'file-load': { summary: 'Consistent against stale reads, and ten minutes of writes' },
    fleet: { summary: 'Costs after 20,000 and 200,000 writes of heartbeats, against etcd' },
    growth: { summary: 'Signing and key generation with up to ten holders' },
    idle: { summary: 'Checks that an idle cluster holds no election' },
    'idle-cost': { summary: 'Idle CPU time and memory, against etcd' },
    keys: { summary: 'Scaling with the number of keys' },
    'large-files': {
      summary: 'CPU time, latency and memory for large files, against kubo and 0.5',
    },
    'large-messages': { summary: 'Time and memory for signing large files' },
    'long-history': { summary: 'A snapshot, a compaction and a purge of 2 million versions' },
    mdns: { summary: 'mDNS traffic after ten hosts start' },
    node: { summary: 'Join time, restart time and memory of a daemon' },
    notify: { summary: 'Signing latency with a webhook' },
    'offline-host': { summary: 'Idle CPU time while one host is switched off' },
    page: { summary: 'Size and load time of the web UI' },
    paths: { summary: 'CPU time and stored state of signatures with derivation paths' },
    peers: { summary: 'Files, signing and decryption, against etcd and Vault' },
    'reads-under-kills': { summary: 'Read latency while daemons are killed' },
    records: { summary: 'DHT writes and reads, against plain kad-dht' },
    regression: { summary: 'This version against an earlier release, with confidence intervals' },
    'replace-hosts': { summary: 'Time to replace every host of a filled cluster under load' },
    roster: { summary: 'Scaling with the number of roster entries' },
    scale: { summary: 'Scaling with the number of hosts' },
    sessions: { summary: 'Key generation and signing, against noble' },
    'slow-host': { summary: 'Failures and latency while one of three hosts is slow' },
    snapshot: { summary: 'Time and memory for saving, verifying and restoring a snapshot' },
    soak: { summary: 'Mixed requests over a long period, with restarts and faults' },
    spending: { summary: 'CPU time of payments under a total, and of large PSBTs' },
    'store-verify': { summary: 'Verifying a large database' },
    'store-size': { summary: 'Scaling with the number of stored signatures' },
    streams: { summary: 'Event loop delay during a flood of streams, against plain libp2p' },
    succession: { summary: 'Simulated elections at different round-trip times' },
    throughput: {
      summary: 'CPU time per signature and put under load, against the previous release',
    },
    unauthenticated: { summary: 'Read latency during a flood of invalid tokens' },
    guarded: { summary: "A user's guarded signature, against the previous release" },
    users: { summary: "A user's guarded signature, against a token's" },
    versions: { summary: 'Traffic for synchronizing file versions' },
    wallets: { summary: 'A production cluster with 100 and with 1,000 ECDSA keys' },
  },
};

const [name, ...args] = process.argv.slice(2);
choose(BENCHMARKS, name);
const file = `bench/${name}.ts`;
if (args.some(isHelp)) console.log(topComment(join(root, file)));
else await runProgram(file, args);
