/** Workloads that create keys and sign. */
import { verify } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { publishedRequests, requestOf } from '../checks/signatures.ts';
import type { Host } from '../harness/host.ts';
import { waitFor } from '../harness/poll.ts';
import {
  type Input,
  majorityOf,
  mapOutput,
  must,
  type Outcome,
  type Output,
  type SignRequest,
  successes,
} from '../history.ts';
import type { Round, Workload } from '../round.ts';

export const SIGN_TIMEOUT_MS = 30_000;

interface Key {
  readonly name: string;
  readonly publicKey: string;
  readonly status: string;
}

export interface Signed {
  readonly signature: string;
  readonly address: string;
  readonly sessionId: string;
  readonly signers: readonly string[];
}

const isEcdsa = (key: string): boolean => key.endsWith('ecdsa');

const createKey = (
  host: Host,
  name: string,
  suite: string,
  holders: readonly Host[],
  timeoutMs: number,
  rules: object = {},
): Promise<Outcome<Key>> =>
  host.post('/v1/keys', {
    name,
    suite,
    ...host.unguarded,
    ...rules,
    // With 2 of 5, both sides of a partition can sign, and must later agree on one signature.
    threshold: suite === 'ed25519' ? 2 : majorityOf(holders),
    participants: holders.map(({ peerId }) => peerId),
    timeoutMs,
  });

export const requestSignature = (host: Host, request: SignRequest): Promise<Outcome<Signed>> =>
  host.post('/v1/sign', {
    ...request,
    encoding: 'utf8',
    timeoutMs: SIGN_TIMEOUT_MS,
    ...(isEcdsa(request.key) && { hash: 'sha256' }),
  });

export const exportKey = async (host: Host, name: string, path?: string): Promise<string> =>
  must(await host.get<{ text: string }>(`/v1/keys/${name}/export`, { format: 'pem', path })).text;

/** Returns a signature in hex without the recovery byte that ECDSA may append. */
export const bare = (signature: string): string => signature.slice(0, 128);

export const verifies = (pem: string, { key, message }: SignRequest, signature: string): boolean =>
  verify(
    isEcdsa(key) ? 'sha256' : null,
    Buffer.from(message),
    { key: pem, dsaEncoding: 'ieee-p1363' },
    Buffer.from(bare(signature), 'hex'),
  );

async function listSessions(round: Round, host: Host): Promise<boolean> {
  type Listed = {
    sessionId: string;
    state: string;
    expiresAt: string;
    error?: object;
    culprits?: string[];
  };
  const asked = Date.now();
  const sessions = must(await host.get<Listed[]>('/v1/sessions')).map((session) => ({
    id: session.sessionId,
    state: session.state,
    overdueMs: asked - Date.parse(session.expiresAt),
    hasReason: session.error !== undefined,
    culprits: (session.culprits ?? []).map((peerId) => round.cluster.nameOf(peerId)),
  }));
  round.recorder.observe('sessions', host.name, { sessions });
  return true;
}

export async function recordSessions(round: Round): Promise<void> {
  for (const host of round.hosts)
    await round.eventually(`${host.name} lists its sessions`, () => listSessions(round, host));
}

/** Creates a key that every host holds, and waits until all can use it. */
export async function setUpKey(
  hosts: readonly Host[],
  name: string,
  suite: string,
  rules: object = {},
): Promise<void> {
  await waitFor(`the key ${name}`, async () =>
    Boolean(must(await createKey(hosts[0]!, name, suite, hosts, 40_000, rules))),
  );
  for (const host of hosts) {
    await waitFor(
      `the key ${name} on ${host.name}`,
      async () => must(await host.get<Key>(`/v1/keys/${name}`)).status === 'active',
    );
  }
}

/** Records one workload's signatures in a round. */
export class Signer {
  readonly #round: Round;
  readonly #pemOf: (request: SignRequest) => string;
  /** The address of each request that has been signed. */
  readonly #addresses = new Map<string, string>();

  constructor(round: Round, pemOf: (request: SignRequest) => string) {
    this.#round = round;
    this.#pemOf = pemOf;
  }

  sign(host: Host, request: SignRequest): Promise<Outcome<Output<'sign'>>> {
    return this.record(host.name, request, () => requestSignature(host, request));
  }

  record(
    host: string,
    input: SignRequest,
    perform: () => Promise<Outcome<Signed>>,
  ): Promise<Outcome<Output<'sign'>>> {
    const { recorder, cluster } = this.#round;
    return recorder.record('sign', host, input, async () =>
      mapOutput(await perform(), ({ signature, address, sessionId, signers }) => {
        this.#addresses.set(requestOf({ input }), address);
        const isValid = verifies(this.#pemOf(input), input, signature);
        return { signature, isValid, sessionId, signers: signers.map((id) => cluster.nameOf(id)) };
      }),
    );
  }

  /** Reads the signed requests' addresses on every host. A repeated request could repair them. */
  async readResults(requests: readonly SignRequest[]): Promise<void> {
    const round = this.#round;
    const published = publishedRequests(round.history);
    const readOn = async (host: Host, input: SignRequest): Promise<void> => {
      const address = this.#addresses.get(requestOf({ input }));
      if (address === undefined) return;
      const read = async () =>
        mapOutput(await host.get<Signed>('/v1/results', { address }), ({ signature }) => ({
          isValid: verifies(this.#pemOf(input), input, signature),
        }));
      await round.recorder.record('read-result', host.name, input, async () => {
        let outcome = await read();
        if (outcome.result === 'ok' || !published.has(requestOf({ input }))) return outcome;
        await round.eventually(`${host.name} resolves ${address}`, async () => {
          outcome = await read();
          return Boolean(must(outcome));
        });
        return outcome;
      });
    };
    for (const request of requests)
      await Promise.all(round.hosts.map((host) => readOn(host, request)));
  }

  /** Repeats a request on every host, until they and the result's address agree. */
  async settle(input: SignRequest): Promise<void> {
    const round = this.#round;
    const views = new Map<string, Input<'final-signature'>>();
    await round.eventually(`all hosts agree on the signature of ${input.message}`, async () => {
      for (const host of round.hosts) {
        const { signature } = must(await this.sign(host, input));
        const address = this.#addresses.get(requestOf({ input }));
        const { bytes } = must(await host.get<{ bytes: string }>('/v1/records/get', { address }));
        views.set(host.name, { ...input, signature, isAtAddress: bytes.includes(bare(signature)) });
      }
      return [...views.values()].every(
        (view, _, [first]) => view.isAtAddress && view.signature === first!.signature,
      );
    });
    for (const [host, view] of views) round.recorder.observe('final-signature', host, view);
  }
}

export const signatures: Workload = async ({ hosts }) => {
  const pems = new Map<string, string>();
  for (const [name, suite] of Object.entries({ frost: 'ed25519', ecdsa: 'ecdsa-secp256k1' })) {
    await setUpKey(hosts, name, suite);
    pems.set(name, await exportKey(hosts[0]!, name));
  }

  return async (round) => {
    const { random } = round;
    const signer = new Signer(round, ({ key }) => pems.get(key)!);
    const requests: SignRequest[] = [];
    const signAndRepeat = async (request: SignRequest): Promise<void> => {
      requests.push(request);
      const host = round.anyHost();
      await round.waitAtMost(random.pick([0, 2_000, 2_000, 2_000]), signer.sign(host, request));
      await sleep(random.pick([0, 0, 2_000]));
      await signer.sign(round.anyHost(host), request);
    };
    await round.every(4_000, async () => {
      const message = round.unique('message');
      await signAndRepeat({ key: 'frost', message });
      // The same message with another key must not get the cached result.
      if (random.chance(0.08)) await signAndRepeat({ key: 'ecdsa', message });
    });

    return async () => {
      await signer.readResults(requests);
      for (const request of [...requests, { key: 'frost', message: round.unique('message') }])
        await signer.settle(request);
      await recordSessions(round);
    };
  };
};

export const keys: Workload = async () => async (round) => {
  const { random, recorder, hosts } = round;
  const create = (host: Host, name: string, holders: readonly Host[]) =>
    recorder.record(
      'create-key',
      host.name,
      { name, holders: holders.map((one) => one.name) },
      async () =>
        mapOutput(await createKey(host, name, 'ed25519', holders, 15_000), ({ publicKey }) => ({
          publicKey,
        })),
    );
  await round.every(30_000, () => {
    const name = round.unique('key');
    const holders = random.shuffle(hosts).slice(0, 3);
    const creators = holders.slice(0, random.pick([1, 2]));
    return Promise.all(creators.map((host) => create(host, name, holders)));
  });

  return async () => {
    await round.eventually('a key is created', async () =>
      Boolean(must(await create(round.anyHost(), round.unique('key'), hosts))),
    );
    const created = successes(round.history, 'create-key');
    for (const host of hosts) {
      const publicKeys: string[] = [];
      for (const { input } of created.filter((op) => op.input.holders.includes(host.name))) {
        await round.eventually(`${host.name} can use ${input.name}`, async () => {
          const { status, publicKey } = must(await host.get<Key>(`/v1/keys/${input.name}`));
          if (status !== 'active') return false;
          publicKeys.push(publicKey);
          const request = { key: input.name, message: input.name };
          const { signature } = must(await requestSignature(host, request));
          return verifies(await exportKey(host, input.name), request, signature);
        });
      }
      recorder.observe('final-keys', host.name, { publicKeys });
    }
  };
};
