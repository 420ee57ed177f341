/** The clusters of the throughput benchmark. Each runs the daemons and the client of one checkout. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { connect } from '../../src/daemon/connector.ts';
import { Cluster, type LaunchOptions, until } from '../../test/support/cluster.ts';
import { Users } from '../../test/support/users.ts';
import type { ServerAddress } from '../http.ts';
import { HttpCluster } from '../http-cluster.ts';
import type { Request } from './contest.ts';
import { checkOf, ed25519Verifier, newMessage, type Suite } from './requests.ts';

export const VALUE_BYTES = 256;

export interface Site extends AsyncDisposable {
  readonly cluster: Cluster;
  /** The first host. */
  readonly api: ServerAddress;
}

const programOf = (checkout: string): string => join(checkout, 'bin/bzzz');

/** Clients use HTTP on loopback, with a host token. */
export async function startWithToken(checkout: string, size: number): Promise<Site> {
  const site = await HttpCluster.start(checkout, programOf(checkout), [], size);
  await site.restart();
  return site;
}

/** Clients use the control socket, or log in. */
export async function startPlain(checkout: string, launch?: () => LaunchOptions): Promise<Site> {
  const cluster = await Cluster.start(3, {}, launch, programOf(checkout));
  const api = { socketPath: cluster.founder.socketPath };
  return { cluster, api, [Symbol.asyncDispose]: () => cluster.stop() };
}

let keys = 0;

/** Every host is a holder, and the threshold is a majority. @returns the key's name. */
export async function createKey({ cluster }: Site, suite: Suite, more = {}): Promise<string> {
  const [name, parties] = [`key-${keys++}`, cluster.nodes.length];
  const threshold = Math.floor(parties / 2) + 1;
  await cluster.founder.post('/v1/keys', { name, suite, threshold, parties, ...more });
  return name;
}

export interface Application extends AsyncDisposable {
  readonly sign: Request;
  readonly put: Request;
}

/** Enables users, and connects the checkout's library as a user who may sign with a guarded key. */
export async function logIn(checkout: string, site: Site): Promise<Application> {
  const users = await Users.init(site.cluster);
  const key = await createKey(site, 'ed25519', { guard: { approvals: 0 } });
  const [{ admin }, { name, file }] = [users, users.get('app')];
  admin.program = programOf(checkout);
  await admin.json(['user', 'add', name, '--out', file, '--may', `read,write:bench/,sign:${key}`]);

  const library: { connect: typeof connect } = await import(join(checkout, 'dist/client/node.js'));
  // The library caches logins there.
  process.env.XDG_STATE_HOME = site.cluster.home;
  const client = library.connect({ tokens: [readFileSync(file, 'utf8')], backend: 'real' });
  const { publicKey } = await until('the user can log in', () => client.key(key), 30_000);
  const verifier = ed25519Verifier(Buffer.from(publicKey, 'hex'));
  let files = 0;
  return {
    async sign() {
      const message = newMessage();
      const { signature } = await client.sign(key, message);
      return [checkOf(verifier, message, Buffer.from(signature, 'hex'))];
    },
    async put() {
      const address = `ucxl://shared:files@bzzz:root/bench/${files++}`;
      const written = await client.put(address, randomBytes(VALUE_BYTES), { ack: 'quorum' });
      const ack = written.queued ? 'queued' : written.ack;
      return [() => assert.equal(ack, 'quorum')];
    },
    [Symbol.asyncDispose]: () => client.close(),
  };
}
