/** Seeded mutations of valid ACME requests, both before and after they are signed. */
import type { Rng } from '../../sim/random.ts';
import {
  type AcmeClient,
  base64url,
  csrPayload,
  type HttpRequest,
  orderPayload,
} from './client.ts';

const ODD_VALUES: readonly unknown[] = [
  ...[undefined, null, true, 0, -1, 1e308, [], {}, [[[[]]]], [null], { length: 1 }],
  ...['', ' ', '\0', '\ud800', '\u001b[2J', '*', '*.*.lab', '..', '%', 'AA', 'none', '__proto__'],
  'A'.repeat(5_000),
];

function mutateBytes(rng: Rng, bytes: Uint8Array): Uint8Array {
  const at = rng.below(bytes.length);
  const byte = rng.pick([0, 0x30, 0x80, 0x84, 0xff, (bytes[at] ?? 0) ^ (1 << rng.below(8))]);
  const removed = rng.pick([0, 1, 1, 1, 1, 8, bytes.length]);
  return Uint8Array.from([...bytes].toSpliced(at, removed, byte));
}

/** Changes the encoded bytes of a value in base64url, or of one segment of a URL. */
function mutateText(rng: Rng, text: string): string {
  const parts = text.split('/');
  const at = Math.max(parts.length > 4 ? 4 : 0, parts.length - 1 - rng.below(3));
  return parts
    .with(at, base64url(mutateBytes(rng, Buffer.from(parts[at]!, 'base64url'))))
    .join('/');
}

function mutateJson(rng: Rng, value: unknown): unknown {
  if (typeof value === 'string' && rng.chance(0.7)) return mutateText(rng, value);
  if (typeof value !== 'object' || value === null || rng.chance(0.1))
    return ODD_VALUES[rng.below(ODD_VALUES.length)];
  const known = Object.keys(value);
  const extra = ['jwk', 'kid', 'crit', 'status', 'notAfter', 'constructor'];
  const key = rng.pick(known.length > 0 && rng.chance(0.9) ? known : extra);
  return Object.assign(structuredClone(value), { [key]: mutateJson(rng, Reflect.get(value, key)) });
}

/** Returns a generator of mutated requests for all steps of an order for one name. */
export function mutator(rng: Rng, client: AcmeClient, orderUrl: string, name: string) {
  const at = (step: string) => orderUrl.replace('/order/', `/${step}/`);
  const finalize = [at('finalize'), csrPayload([name])] as const;
  const steps: readonly (readonly [url: string, payload?: object])[] = [
    [`${client.base}/new-account`, { contact: ['mailto:ada@lab'], onlyReturnExisting: false }],
    [client.kid, { status: 'valid' }],
    [`${client.base}/new-order`, orderPayload([name])],
    [orderUrl],
    [`${at('authz')}/0`],
    [`${at('challenge')}/0/dns-01`, {}],
    ...[finalize, finalize, finalize],
    [at('cert')],
  ];
  const json = (value: unknown) => Buffer.from(JSON.stringify(value) ?? '');
  return (): Pick<HttpRequest, 'url'> & Partial<HttpRequest> => {
    const [url, payload] = rng.pick(steps);
    const otherUrl = mutateText(rng, url);
    const otherPayload = () => ({ url, body: client.jws(url, mutateJson(rng, payload)) });
    return rng.pick([
      ...[otherPayload, otherPayload, otherPayload],
      () => ({ url: otherUrl, body: client.jws(otherUrl, payload) }),
      () => ({ url, body: json(client.sign(mutateJson(rng, client.header(url)), payload)) }),
      () => ({ url, body: json(mutateJson(rng, client.sign(client.header(url), payload))) }),
      () => ({ url, body: mutateBytes(rng, client.jws(url, payload)) }),
      () => ({
        url,
        body: client.jws(url, payload),
        method: rng.pick(['GET', 'POST', 'PUT', 'DELETE']),
        contentType: rng.pick(['text/plain', 'application/json', 'application/jose+json;']),
      }),
    ])();
  };
}
