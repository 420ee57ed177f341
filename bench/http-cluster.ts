/** Daemons that serve JSON over HTTP on loopback, as etcd and Vault do. */
import { Cluster } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { bodyOf, type ServerAddress } from './http.ts';

export interface KeySpec {
  readonly name: string;
  readonly suite: string;
}

interface PutOptions {
  readonly ack?: 'quorum';
  readonly ifVersion?: number;
}

const addressOf = (name: string): string => `ucxl://shared:files@lab:bench/${name}`;

/** The first daemon serves writes and Transit requests, and the second serves reads. */
export class HttpCluster implements AsyncDisposable {
  readonly name: string;
  readonly cluster: Cluster;
  readonly #may = ['read', 'write', 'sign'];
  readonly #listeners: { host: string; port: number; token?: string }[] = [];

  private constructor(name: string, cluster: Cluster) {
    this.name = name;
    this.cluster = cluster;
  }

  /** Generates 2-of-3 keys. The HTTP listeners open at the next restart. */
  static async start(name: string, program: string, keys: readonly KeySpec[], size = 3) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await Cluster.start(size, {}, undefined, program);
    const side = cleanup.use(new HttpCluster(name, cluster));
    for (const { name, suite } of keys) {
      await side.cluster.founder.post('/v1/keys', { name, suite, threshold: 2, parties: 3 });
      if (suite === 'tdh2') side.#may.push(`decrypt:${name}`);
    }
    for (const node of side.cluster.nodes) {
      const port = await freePort();
      node.setEnv({ BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
      side.#listeners.push({ host: '127.0.0.1', port });
    }
    cleanup.move();
    return side;
  }

  get api(): ServerAddress {
    return this.#listeners[0]!;
  }

  processes(): readonly { readonly pid: number }[] {
    return this.cluster.nodes;
  }

  /** @param env applies to this start only. */
  async restart(env: NodeJS.ProcessEnv = {}): Promise<void> {
    const { nodes } = this.cluster;
    await this.shutDown();
    await Promise.all(nodes.map((node) => node.start(env)));
    await this.cluster.meshed();
    for (const [i, listener] of this.#listeners.entries()) {
      listener.token ??= (
        await nodes[i]!.post<{ token: string }>('/v1/tokens', { may: this.#may })
      ).token;
    }
  }

  /** A daemon writes its profile and its compile cache only on a clean exit. */
  async shutDown(): Promise<void> {
    await Promise.all(this.cluster.nodes.map((node) => node.kill('SIGTERM')));
  }

  /** @param bytes base64-encoded. */
  put(name: string, bytes: string, options: PutOptions = { ack: 'quorum' }): Promise<unknown> {
    const json = { address: addressOf(name), bytes, encoding: 'base64', ...options };
    return bodyOf(this.api, '/v1/records/put', json);
  }

  /** Returns base64. Without options, it is the daemon's default read. */
  async get(name: string, { consistent }: { consistent?: boolean } = {}): Promise<string> {
    const flag = consistent === undefined ? '' : `&consistent=${consistent}`;
    const path = `/v1/records/get?address=${encodeURIComponent(addressOf(name))}${flag}`;
    const body = await bodyOf<{ response: { data: { bytes: string } } }>(this.#listeners[1]!, path);
    return Buffer.from(body.response.data.bytes, 'hex').toString('base64');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutDown();
    await this.cluster.stop();
  }
}
