/** Adapts etcd's HTTP gateway to the file benchmark. */
import { EtcdCluster } from '../etcd.ts';
import { type Source, type Subject, TIMING, type Written } from './subject.ts';

export class Etcd implements Subject {
  readonly #cluster = new EtcdCluster(TIMING);
  #source: Source = 'own copy';

  static async start(hosts: number): Promise<Etcd> {
    const subject = new Etcd();
    await subject.#cluster.start(hosts);
    return subject;
  }

  get ports(): readonly number[] {
    return this.#cluster.nodes.map(({ peerPort }) => peerPort);
  }

  get pids(): readonly number[] {
    return this.#cluster.nodes.map(({ pid }) => pid);
  }

  async write(at: number, name: string, content: Buffer): Promise<Written> {
    const { nodes } = this.#cluster;
    const value = content.toString('base64');
    const started = performance.now();
    const done = await this.#cluster.node(at).set(name, value);
    return { ms: done - started, name, reader: (at + 1) % nodes.length, content };
  }

  async read({ reader, name, content }: Written): Promise<number> {
    const started = performance.now();
    const found = await this.#cluster.node(reader).get(name, this.#source === 'own copy');
    if (found.value !== content.toString('base64')) throw new Error(`${name} is something else`);
    return found.at - started;
  }

  async readFrom(source: Source): Promise<void> {
    this.#source = source;
  }

  /** Nothing to do, because etcd replicates everything to every host. */
  async spread(): Promise<void> {}

  stop(): Promise<void> {
    return this.#cluster.stop();
  }
}
