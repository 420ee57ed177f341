/** Workloads that create keys and sign. */
import { verify } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../harness/host.ts';
import { waitFor } from '../harness/poll.ts';
import { type Input, majorityOf, mapOutput, must, type Outcome, successes } from '../history.ts';
import type { Round, Workload } from '../round.ts';

const SIGN_TIMEOUT_MS = 30_000;

interface Key {
  readonly name: string;
  readonly publicKey: string;
  readonly status: string;
}

interface Signed {
  readonly signature: string;
  readonly address: string;
}

const createKey = (
  host: Host,
  name: string,
  suite: string,
  holders: readonly Host[],
  timeoutMs: number,
): Promise<Outcome<Key>> =>
  host.post('/v1/keys', {
    name,
    suite,
    ...host.unguarded,
    // With 2 of 5, both sides of a partition can sign, and must later agree on one signature.
    threshold: suite === 'ed25519' ? 2 : majorityOf(holders),
    participants: holders.map(({ peerId }) => peerId),
    timeoutMs,
  });

export const requestSignature = (host: Host, request: Input<'sign'>): Promise<Outcome<Signed>> =>
  host.post('/v1/sign', {
    ...request,
    encoding: 'utf8',
    timeoutMs: SIGN_TIMEOUT_MS,
    ...(request.key === 'ecdsa' && { hash: 'sha256' }),
  });

export const exportKey = async (host: Host, name: string): Promise<string> =>
  must(await host.get<{ text: string }>(`/v1/keys/${name}/export`, { format: 'pem' })).text;

/** Returns a signature in hex without the recovery byte that ECDSA may append. */
export const bare = (signature: string): string => signature.slice(0, 128);

export const verifies = (
  pem: string,
  { key, message }: Input<'sign'>,
  signature: string,
): boolean =>
  verify(
    key === 'ecdsa' ? 'sha256' : null,
    Buffer.from(message),
    { key: pem, dsaEncoding: 'ieee-p1363' },
    Buffer.from(bare(signature), 'hex'),
  );

async function recordSessions(round: Round, host: Host): Promise<boolean> {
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

export const signatures: Workload = async ({ hosts }) => {
  const pems = new Map<string, string>();
  for (const [name, suite] of Object.entries({ frost: 'ed25519', ecdsa: 'ecdsa-secp256k1' })) {
    await waitFor(`the key ${name}`, async () =>
      Boolean(must(await createKey(hosts[0]!, name, suite, hosts, 40_000))),
    );
    for (const host of hosts) {
      await waitFor(
        `the key ${name} on ${host.name}`,
        async () => must(await host.get<Key>(`/v1/keys/${name}`)).status === 'active',
      );
    }
    pems.set(name, await exportKey(hosts[0]!, name));
  }

  return async (round) => {
    const { random, recorder } = round;
    const addresses = new Map<string, string>();
    const sign = (host: Host, request: Input<'sign'>) =>
      recorder.record('sign', host.name, request, async () =>
        mapOutput(await requestSignature(host, request), ({ signature, address }) => {
          addresses.set(signature, address);
          return { signature, isValid: verifies(pems.get(request.key)!, request, signature) };
        }),
      );
    const requests: Input<'sign'>[] = [];
    const signAndRepeat = async (request: Input<'sign'>): Promise<void> => {
      requests.push(request);
      const host = round.anyHost();
      await round.waitAtMost(random.pick([0, 2_000, 2_000, 2_000]), sign(host, request));
      await sleep(random.pick([0, 0, 2_000]));
      await sign(round.anyHost(host), request);
    };
    await round.every(4_000, async () => {
      const message = round.unique('message');
      await signAndRepeat({ key: 'frost', message });
      // The same message with another key must not get the cached result.
      if (random.chance(0.08)) await signAndRepeat({ key: 'ecdsa', message });
    });

    return async () => {
      for (const request of [...requests, { key: 'frost', message: round.unique('message') }]) {
        const views = new Map<string, Input<'final-signature'>>();
        await round.eventually(
          `all hosts agree on the signature of ${request.message}`,
          async () => {
            for (const host of hosts) {
              const { signature } = must(await sign(host, request));
              const address = addresses.get(signature);
              const { bytes } = must(
                await host.get<{ bytes: string }>('/v1/records/get', { address }),
              );
              views.set(host.name, {
                ...request,
                signature,
                isAtAddress: bytes.includes(bare(signature)),
              });
            }
            return [...views.values()].every(
              (view, _, [first]) => view.isAtAddress && view.signature === first!.signature,
            );
          },
        );
        for (const [host, view] of views) recorder.observe('final-signature', host, view);
      }
      for (const host of hosts) {
        await round.eventually(`${host.name} lists its sessions`, () =>
          recordSessions(round, host),
        );
      }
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
