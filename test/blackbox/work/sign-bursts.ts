/** Bursts of signing requests for one key, which the hosts can sign in shared sessions. */
import type { Host } from '../harness/host.ts';
import { mapOutput, must, type SignRequest } from '../history.ts';
import type { Round, Workload } from '../round.ts';
import { exportKey, recordSessions, requestSignature, Signer, setUpKey } from './signatures.ts';

/** The largest FROST burst needs more than one session of 64 items. */
const FROST = { key: 'burst-frost', suite: 'ed25519', sizes: [8, 16, 16, 32, 32, 96] };
const ECDSA = { key: 'burst-ecdsa', suite: 'ecdsa-secp256k1', sizes: [4, 6, 12] };
const PATHS = ['m', 'm/0/0', 'm/0/1', 'm/0/2', 'm/0/3'];
const MESSAGE_BYTES = 64;
const RULES = { allow: ['raw:path=m,path=m/0/*'], limits: { messageBytes: MESSAGE_BYTES } };
/** The requests that are repeated at once after recovery. */
const SETTLE_IN_FLIGHT = 4;

interface Item {
  readonly host: Host;
  readonly request: SignRequest;
  readonly isForbidden: boolean;
}

/** Mixes new requests, equal ones, equal messages with another path, and forbidden ones. */
function planBurst(round: Round, key: string, size: number): Item[] {
  const { random } = round;
  const hosts = random.chance(0.5) ? [round.anyHost()] : round.hosts;
  const allowed: SignRequest[] = [];
  return Array.from({ length: size }, () => {
    const host = random.pick(hosts);
    const earlier = allowed.length > 0 && random.chance(0.3) ? random.pick(allowed) : undefined;
    const message = earlier?.message ?? round.unique('burst');
    if (random.chance(0.12)) {
      const request = random.pick([
        { key, message, path: 'm/1/0' },
        { key, message: message.padEnd(MESSAGE_BYTES + 1, '-') },
      ]);
      return { host, request, isForbidden: true };
    }
    if (earlier && random.chance(0.7)) return { host, request: earlier, isForbidden: false };
    const path = random.pick(PATHS);
    const request = { key, message, ...(path !== 'm' && { path }) };
    allowed.push(request);
    return { host, request, isForbidden: false };
  });
}

export const signBursts: Workload = async ({ hosts }) => {
  const pems = new Map<string, string>();
  for (const { key, suite } of [FROST, ECDSA]) {
    await setUpKey(hosts, key, suite, RULES);
    for (const path of PATHS) pems.set(`${key} ${path}`, await exportKey(hosts[0]!, key, path));
  }

  return async (round) => {
    const { random, recorder } = round;
    const signer = new Signer(round, ({ key, path = 'm' }) => pems.get(`${key} ${path}`)!);
    const requests = new Set<SignRequest>();

    async function burst({ key, sizes }: typeof FROST, underWay: () => void): Promise<void> {
      const items = planBurst(round, key, random.pick(sizes));
      // The first request tends to be signed alone, and the others to wait for its session.
      let remaining = random.pick([1, 1, 2, items.length / 3]);
      const send = async ({ host, request, isForbidden }: Item): Promise<void> => {
        if (isForbidden) {
          await recorder.record('forbidden-sign', host.name, request, async () =>
            mapOutput(await requestSignature(host, request), () => ({})),
          );
          return;
        }
        requests.add(request);
        await signer.sign(host, request);
        if (--remaining <= 0) underWay();
      };
      await Promise.all(items.map(send));
    }
    await round.bursts(12_000, (underWay) => burst(random.chance(0.25) ? ECDSA : FROST, underWay));

    return async () => {
      await signer.readResults([...requests]);
      // In a short round, faults can fail every burst, and chance can leave out a key.
      for (const { key } of [FROST, ECDSA]) {
        const request = { key, message: round.unique('burst') };
        await round.eventually(`${key} signs`, async () =>
          Boolean(must(await signer.sign(round.anyHost(), request))),
        );
        await signer.readResults([request]);
      }
      const queue = requests.values();
      const settle = async (): Promise<void> => {
        for (const request of queue) await signer.settle(request);
      };
      await Promise.all(Array.from({ length: SETTLE_IN_FLIGHT }, settle));
      await recordSessions(round);
    };
  };
};
