/** Adapts a bzzz cluster, of this version or an earlier one, to the file benchmark. */
import { resolve } from 'node:path';
import { majority } from '../../src/roster/entry.ts';
import { Cluster } from '../../test/support/cluster.ts';
import { call, type HttpResponse } from '../http.ts';
import { type Source, type Subject, TIMING, type Written } from './subject.ts';

export interface BzzzOptions {
  readonly hosts: number;
  readonly program: string;
  /** With `local`, each host uses only its own disk. */
  readonly backend?: 'local';
  /** The folder for the daemons' CPU profiles. */
  readonly profile?: string;
}

const LOCAL = { BZZZ_SYNC_BACKEND: 'local', BZZZ_RESOLVER_BACKEND: 'local' };

export class Bzzz implements Subject {
  readonly #options: BzzzOptions;
  readonly #cluster: Cluster;

  private constructor(options: BzzzOptions, cluster: Cluster) {
    this.#options = options;
    this.#cluster = cluster;
  }

  static async start(options: BzzzOptions): Promise<Bzzz> {
    const { hosts, program, backend, profile } = options;
    const env = {
      BZZZ_HEARTBEAT_INTERVAL: `${TIMING.heartbeatMs}ms`,
      BZZZ_ELECTION_TIMEOUT: `${TIMING.electionMs}ms`,
      ...(backend === 'local' ? LOCAL : {}),
      ...(profile === undefined
        ? {}
        : { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${resolve(profile)}` }),
    };
    return new Bzzz(options, await Cluster.start(hosts, env, undefined, program));
  }

  get ports(): readonly number[] {
    return this.#cluster.nodes.map(({ port }) => port);
  }

  get pids(): readonly number[] {
    return this.#cluster.nodes.map(({ pid }) => pid);
  }

  async write(at: number, name: string, content: Buffer): Promise<Written> {
    const { backend } = this.#options;
    const { nodes } = this.#cluster;
    const json = {
      address: `ucxl://self:files@lab:bench/${name}`,
      bytes: content.toString('hex'),
      ...(backend === 'local' ? {} : { ack: 'quorum' }),
    };
    const started = performance.now();
    const response = await call(this.#cluster.node(at), 'POST', '/v1/records/put', json);
    const { address, holders } = dataOf<PutResponse>(response);
    const without = nodes.findIndex(({ peerId }) => !holders.includes(peerId));
    const other = without === -1 ? (at + 1) % nodes.length : without;
    return {
      ms: response.at - started,
      name: address.replace(/\/\*=[^/]*/, ''),
      reader: backend === 'local' ? at : other,
      content,
    };
  }

  async read({ reader, name, content }: Written): Promise<number> {
    const path = `/v1/records/get?${new URLSearchParams({ address: name })}`;
    const started = performance.now();
    const response = await call(this.#cluster.node(reader), 'GET', path);
    const { bytes } = dataOf<{ readonly bytes: string }>(response);
    if (bytes !== content.toString('hex')) throw new Error(`${name} is not what was written`);
    return response.at - started;
  }

  async readFrom(source: Source): Promise<void> {
    const backend = source === 'majority' ? 'dht' : 'hybrid';
    for (const node of this.#cluster.nodes) await node.post('/v1/backends/resolver', { backend });
  }

  async spread(): Promise<void> {
    const { nodes } = this.#cluster;
    await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
    for (const node of nodes) node.setEnv({ BZZZ_REPLICATION: `${majority(nodes.length)}` });
    await Promise.all(nodes.map((node) => node.start()));
    await this.#cluster.meshed();
  }

  async stop(): Promise<void> {
    // A daemon writes its profile only on a clean exit.
    await Promise.all(this.#cluster.nodes.map((node) => node.kill('SIGTERM')));
    await this.#cluster.stop();
  }
}

interface PutResponse {
  readonly address: string;
  readonly holders: readonly string[];
}

function dataOf<T>({ status, body }: HttpResponse): T {
  if (status >= 300) throw new Error(`${status}: ${JSON.stringify(body)}`);
  return (body as { readonly response: { readonly data: T } }).response.data;
}
