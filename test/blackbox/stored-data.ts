/**
 * The data with which a cluster starts, and which it must still have at the end of the run. With an
 * empty store, a new host would catch up at once, and hide every bug in the transfer of data.
 *
 * With `--fill N`, the cluster gets the following, and the end of the run checks it:
 *
 * - N files of up to 8 kB, of which an eighth are locks (`ifVersion: 0`), and N / 500 files of 3 MB.
 *   A consistent read returns the same bytes.
 * - N / 200 purged files. The content is unreadable, also by its hash.
 * - N / 20 signatures of a 2-of-3 key. The result's address has the signature, and the key signs.
 * - 1 + N / 200 certificates of a 2-of-3 CA, of which half are revoked. The inventory has each with
 *   its state, the CRL has each revocation, and the CA still issues.
 */
import { execFileSync } from 'node:child_process';
import { createCipheriv, hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from './harness/cluster.ts';
import type { Host } from './harness/host.ts';
import { waitFor } from './harness/poll.ts';
import {
  all,
  type History,
  type Input,
  mapOutput,
  must,
  now,
  type Operation,
  type Outcome,
  ok,
  Recorder,
} from './history.ts';
import { fetchLatest, pinOf, ROOT, readOptions, write, writeOptions } from './work/file-client.ts';
import { bare, exportKey, requestSignature, verifies } from './work/signatures.ts';

const KEY = 'stored';
const CA = 'stored-ca';
/** The keys have three holders, and get new ones before a holder leaves. */
export const HOLDERS = 3;
export const THRESHOLD = 2;
const SMALL_REQUESTS = 16;
const LARGE_REQUESTS = 2;
const LARGE_TIMEOUT_MS = 300_000;
/** The final check gives up after this long without progress. */
const RETRY_MS = 30_000;
/** The final check repeats or reports this many missing items before it reads further ones. */
const MAX_MISSING = 100;
const ABSENT = 'absent';

export interface FillSize {
  /** The number of small files. The numbers of purges, signatures and certificates follow from it. */
  readonly files: number;
  readonly largeFiles: number;
  readonly largeFileBytes: number;
}

interface Item extends Input<'earlier-data'> {
  /** Returns what a host has, in the terms of `expected`. */
  look(host: Host): Promise<Outcome<string>>;
}

/** These are read with consistent reads, so waiting does not excuse a wrong result. */
const isFile = ({ what }: Item): boolean => what === 'file' || what === 'large file';

async function inParallel<T>(
  items: readonly T[],
  width: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const worker = async (): Promise<void> => {
    for (const item of queue) await work(item);
  };
  await Promise.all(Array.from({ length: width }, worker));
}

const range = (count: number): number[] => Array.from({ length: Math.ceil(count) }, (_, i) => i);

/** Incompressible bytes that depend on the seed: the key stream of AES-CTR. */
const noise = (seed: string, length: number): Buffer =>
  createCipheriv('aes-256-ctr', hash('sha256', seed, 'buffer'), Buffer.alloc(16)).update(
    Buffer.alloc(length),
  );

/** Repeats a request of the setup until it succeeds. */
async function insist<T>(what: string, request: () => Promise<Outcome<T>>): Promise<T> {
  let output: T | undefined;
  await waitFor(what, async () => {
    output = must(await request());
    return true;
  });
  return output!;
}

async function hashOfFile(host: Host, address: string): Promise<Outcome<string>> {
  const outcome = await host.request<Buffer>('/v1/records/content', {
    query: { address: ROOT + address, ...readOptions(host, true) },
    signal: AbortSignal.timeout(LARGE_TIMEOUT_MS),
  });
  // The error names the latest of the conflicting versions.
  if (outcome.result !== 'ok' && outcome.code === 'CONFLICT')
    return ok(String(outcome.details?.pin ?? ABSENT));
  const isAbsent = outcome.result !== 'ok' && ['NOT_FOUND', 'GONE'].includes(outcome.code);
  return isAbsent ? ok(ABSENT) : mapOutput(outcome, pinOf);
}

export class StoredData {
  /** The attempts that wrote each register: a file with one conditional or quorum write. */
  readonly registers: (readonly Operation<'write'>[])[] = [];
  /** The names of the keys, once the cluster is large enough to have them. */
  readonly keys: string[] = [];
  readonly size: FillSize;
  readonly #cluster: Cluster;
  readonly #items: Item[] = [];
  #turn = 0;

  constructor(cluster: Cluster, size: FillSize) {
    this.#cluster = cluster;
    this.size = size;
  }

  async addFiles(): Promise<void> {
    const { files, largeFiles, largeFileBytes } = this.size;
    await inParallel(range(files / 200), SMALL_REQUESTS, (i) => this.#addPurge(i));
    await inParallel(range(largeFiles), LARGE_REQUESTS, (i) =>
      this.#addFile('large file', `stored/large-${i}`, largeFileBytes),
    );
    await inParallel(range(files), SMALL_REQUESTS, (i) => {
      if (i % 8 === 0) return this.#addRegister(`stored/lock-${i}`, { ifVersion: 0 });
      if (i % 8 === 1) return this.#addRegister(`stored/setting-${i}`, {});
      return this.#addFile('file', `stored/file-${i}`, 100 + ((i * 997) % 8_000));
    });
  }

  /** Adds a fifth as many files as at the start. At 30 kB, their content arrives after their versions. */
  async addBacklog(directory: string): Promise<void> {
    await inParallel(range(this.size.files / 5), SMALL_REQUESTS, (i) =>
      this.#addFile('file', `stored/${directory}/${i}`, 30_000),
    );
  }

  /** Adds signatures, certificates and revocations, once the cluster has enough hosts for a key. */
  async addKeys(): Promise<void> {
    const holders = this.#cluster.hosts.slice(0, HOLDERS);
    if (this.keys.length > 0 || holders.length < HOLDERS) return;
    const participants = holders.map(({ peerId }) => peerId);
    const shape = { threshold: THRESHOLD, participants, ...this.#holder.unguarded };
    await this.#addSignatures(shape);
    await this.#addCertificates(shape);
    this.keys.push(KEY, CA);
  }

  /** Expects the files of a finished round to stay as they are. */
  addRound(history: History): void {
    const finals = new Map(all(history, 'final-file').map(({ input }) => [input.address, input]));
    for (const { address, latest } of finals.values()) {
      this.#expectFile('file', address, latest.value === null ? ABSENT : pinOf(latest.value));
    }
  }

  /** Reads every item, and records the results. */
  async verify(recorder: Recorder): Promise<void> {
    const hostsFor = ({ what }: Item): readonly Host[] =>
      what === 'purge' || what === 'revocation' ? this.#cluster.hosts : [this.#nextHost()];
    const attempts = new Map<Item, Operation>();
    const waiting = new Set(
      this.#items.flatMap((item) => hostsFor(item).map((host) => ({ ...item, host }))),
    );
    const attempt = async (item: Item & { host: Host }): Promise<void> => {
      if (!attempts.has(item) && attempts.size >= MAX_MISSING) return;
      const { what, name, expected, host } = item;
      const own = new Recorder();
      const outcome = await own.record('earlier-data', host.name, { what, name, expected }, () =>
        item.look(host),
      );
      attempts.set(item, own.operations[0]!);
      if (outcome.result !== 'ok' || (outcome.output !== expected && !isFile(item))) return;
      waiting.delete(item);
      attempts.delete(item);
      recorder.operations.push(...own.operations);
    };
    for (let progress = now(); waiting.size > 0 && now() < progress + RETRY_MS;) {
      const before = waiting.size;
      const { large = [], small = [] } = Object.groupBy(waiting, ({ what }) =>
        what === 'large file' ? 'large' : 'small',
      );
      await inParallel(large, LARGE_REQUESTS, attempt);
      await inParallel(small, SMALL_REQUESTS, attempt);
      if (waiting.size < before) progress = now();
      else await sleep(2_000);
    }
    recorder.operations.push(...attempts.values());
  }

  /** The oldest hosts hold the keys, also after a change of hosts. */
  get #holder(): Host {
    return this.#cluster.hosts[0]!;
  }

  #nextHost(): Host {
    const { hosts } = this.#cluster;
    return hosts[this.#turn++ % hosts.length]!;
  }

  #expectFile(what: 'file' | 'large file', name: string, expected: string): void {
    this.#items.push({ what, name, expected, look: (host) => hashOfFile(host, name) });
  }

  #put(host: Host, address: string, content: Buffer): Promise<unknown> {
    return insist(`the file ${address}`, () =>
      host.request('/v1/records/put', {
        query: { address: ROOT + address, ...writeOptions(host) },
        headers: { 'idempotency-key': `"${address}"` },
        body: content,
        signal: AbortSignal.timeout(LARGE_TIMEOUT_MS),
      }),
    );
  }

  async #addFile(what: 'file' | 'large file', address: string, length: number): Promise<void> {
    const content = noise(address, length);
    await this.#put(this.#nextHost(), address, content);
    this.#expectFile(what, address, pinOf(content));
  }

  async #addRegister(address: string, mode: { ifVersion?: 0 }): Promise<void> {
    const [host, recorder] = [this.#nextHost(), new Recorder()];
    const request = { address, key: address, value: address, ...mode };
    await insist(`the file ${address}`, () => write({ recorder }, host, request));
    this.registers.push(recorder.operations as Operation<'write'>[]);
    this.#expectFile('file', address, pinOf(address));
  }

  async #addPurge(index: number): Promise<void> {
    const [host, address] = [this.#nextHost(), `stored/purged-${index}`];
    const secret = noise(address, index % 2 === 0 ? 100 : 100_000);
    await this.#put(host, address, secret);
    await insist(`the purge of ${address}`, () =>
      host.post('/v1/records/purge', { address: ROOT + address }),
    );
    this.#items.push({
      what: 'purge',
      name: address,
      expected: ABSENT,
      async look(reader) {
        const latest = await hashOfFile(reader, address);
        if (latest.result !== 'ok' || latest.output !== ABSENT) return latest;
        const pinned = await fetchLatest(reader, `*=${pinOf(secret)}/${address}`);
        return mapOutput(pinned, ({ value }) => (value === null ? ABSENT : 'readable by its hash'));
      },
    });
  }

  async #addSignatures(shape: object): Promise<void> {
    await insist(`the key ${KEY}`, () =>
      this.#holder.post('/v1/keys', { name: KEY, suite: 'ed25519', ...shape }),
    );
    const pem = await exportKey(this.#holder, KEY);
    await inParallel(range(this.size.files / 20), 4, async (i) => {
      const request = { key: KEY, message: `stored-${i}` };
      const { signature, address } = await insist(`the signature of ${request.message}`, () =>
        requestSignature(this.#holder, request),
      );
      this.#items.push({
        what: 'signature',
        name: address,
        expected: bare(signature),
        look: async (host) =>
          mapOutput(
            await host.get<{ bytes: string }>('/v1/records/get', { address }),
            ({ bytes }) =>
              bytes.includes(bare(signature)) ? bare(signature) : 'another signature',
          ),
      });
    });
    const fresh = { key: KEY, message: 'after the run' };
    this.#items.push({
      what: 'key',
      name: KEY,
      expected: 'signs',
      look: async () =>
        mapOutput(await requestSignature(this.#holder, fresh), ({ signature }) =>
          verifies(pem, fresh, signature) ? 'signs' : 'signs with another key',
        ),
    });
  }

  async #addCertificates(shape: object): Promise<void> {
    const route = `/v1/ca/${CA}`;
    await insist(`the CA ${CA}`, () =>
      this.#holder.post('/v1/ca', { name: CA, names: ['*.lab'], ...shape }),
    );
    const generate = 'req -new -newkey ed25519 -nodes -keyout /dev/null -subj /CN=web.lab';
    // Each certificate has its own key, because new holders refuse the key of a revoked one.
    const issue = () =>
      this.#holder.post<{ serial: string }>(`${route}/certificates`, {
        csr: String(execFileSync('openssl', generate.split(' '), { stdio: 'pipe' })),
        san: ['web.lab'],
      });
    const revoked: string[] = [];
    for (const i of range(1 + this.size.files / 200)) {
      const { serial } = await insist('a certificate', issue);
      if (i % 2 === 1) revoked.push(serial);
      this.#items.push({
        what: 'certificate',
        name: serial,
        expected: i % 2 === 1 ? 'revoked' : 'valid',
        look: async (host) =>
          mapOutput(
            await host.get<{ entries: { state: string }[] }>(`${route}/certificates`, { serial }),
            ({ entries }) => entries[0]?.state ?? ABSENT,
          ),
      });
    }
    await insist('the revocation', () =>
      this.#holder.post(`${route}/revoke`, { serials: revoked, reason: 'superseded' }),
    );
    for (const serial of revoked) {
      this.#items.push({
        what: 'revocation',
        name: serial,
        expected: 'listed',
        look: async (host) =>
          mapOutput(await host.get<{ newest: string | null }>(`${route}/lists`), ({ newest }) =>
            Buffer.from(newest ?? '', 'base64').includes(serial, 0, 'hex') ? 'listed' : ABSENT,
          ),
      });
    }
    this.#items.push({
      what: 'key',
      name: CA,
      expected: 'signs',
      look: async () => mapOutput(await issue(), () => 'signs'),
    });
  }
}
