/** ACME servers on the hosts of a `Lab`, with mock probes, and a registered client. */
import { certificateFor } from '../../../src/ca/acme/certificate.ts';
import { verifyRequest } from '../../../src/ca/acme/jws.ts';
import { caAcme, type HolderRequest, type Report } from '../../../src/ca/acme/messages.ts';
import { orderOf } from '../../../src/ca/acme/order.ts';
import type { Challenge } from '../../../src/ca/acme/ports.ts';
import { AcmeServer } from '../../../src/ca/acme/server.ts';
import { formatOf } from '../../../src/ca/key/format.ts';
import { claimCodec } from '../../../src/ca/service/messages.ts';
import { caRefusal } from '../../../src/ca/types.ts';
import { type Host, Lab, type LabOptions, NEVER } from '../lab.ts';
import { testCa } from '../support.ts';
import { AcmeClient, csrPayload, type Transport } from './client.ts';

export const DIRECTORY = 'https://ca.lab:4750/acme/tls/directory';
export const REMEMBERED_ORDERS = 16;
export const never = () => new Promise<never>(() => {});

const rulesOf = (texts: readonly string[]) =>
  texts.map((text) => ({
    form: 'x509',
    limits: text.split(',').map((limit) => limit.split('=') as [string, string]),
  }));

interface Options extends LabOptions {
  readonly rules?: readonly string[];
  readonly root?: (ca: ReturnType<typeof testCa>, wallMs: number) => Uint8Array;
}

export async function acmeWorld({
  rules = ['dns=*.lab,dns=*.apps.lab,max=7d,purpose=server,wildcard=yes,acme=any'],
  root = (ca, wallMs) => ca.root(wallMs),
  ...options
}: Options = {}) {
  const ca = testCa({ url: new URL(DIRECTORY).origin }, { allow: rulesOf(rules) });
  const lab = await Lab.open({ ...options, key: ca.key, sign: ca.sign, formatOf });
  const [a, b, c] = lab.hosts;
  await lab.run(a.ca.importChain([root(ca, lab.now)]));
  const { keyId } = lab.key;
  const servers = new Map<Host, AcmeServer>();
  /** The responses that the probes find. */
  const published = new Set<string>();
  /** The hosts whose probes always fail. */
  const blind = new Set<Host>();
  /** The hosts that the others judge to be slow. */
  const slow = new Set<Host>();
  const probeMs = new Map<Host, number>();
  const listedKeys = new Map<string, typeof keyId>();
  const probes: Challenge[] = [];
  const peerRequests: string[] = [];
  const warnings: unknown[] = [];

  /** Starts the host's ACME server, with empty memory. */
  function serve(host: Host): void {
    const { direct, log } = host.deps;
    const server = new AcmeServer({
      ...host.deps,
      log: { ...log, warn: (fields) => void warnings.push(fields) },
      direct: {
        ...direct,
        request(peer, topic, body) {
          peerRequests.push(caAcme.request.decode(body).op);
          return direct.request(peer, topic, body);
        },
      },
      speed: { isSlow: (peer) => [...slow].some(({ id }) => id === peer) },
      rememberedOrders: REMEMBERED_ORDERS,
      authorities: host.authorities,
      listedKey: (name) => listedKeys.get(name),
      nameOf: (peer) => peer.slice(-1),
      probes: {
        async check(challenge) {
          probes.push(challenge);
          const ms = probeMs.get(host);
          if (ms) await new Promise<void>((done) => lab.time.at(ms, done));
          const { type, name, keyAuthorization } = challenge;
          const isMet = !blind.has(host) && published.has(`${type} ${name} ${keyAuthorization}`);
          return isMet ? undefined : { type: 'connection', detail: 'connection refused' };
        },
      },
    });
    servers.set(host, server);
    host.reviewOrder = (request, jws) => server.reviewOrder(request, jws);
  }
  for (const host of lab.hosts) serve(host);

  /** A transport that does not advance the time. */
  const raw =
    (host: Host, sender = 'client', siteOwner?: typeof keyId): Transport =>
    ({ url, ...request }) =>
      servers
        .get(host)!
        .handle({ ...request, path: new URL(url).pathname, sender, siteOwner, signal: NEVER });
  const via =
    (host: Host): Transport =>
    (request) =>
      lab.run(raw(host)(request));
  const newClient = (account: ConstructorParameters<typeof AcmeClient>[1] = {}) =>
    new AcmeClient(via(a), { ...account, now: () => lab.now }).register(DIRECTORY);
  const client = await newClient();

  /** Responds to a challenge, and then withdraws the response, as real clients do. */
  async function respond(authorization: string, type = 'http-01') {
    const { url, name, keyAuthorization } = await client.challenge(authorization, type);
    published.add(`${type} ${name} ${keyAuthorization}`);
    let reply = await client.post(url, {});
    while (reply.json.status === 'processing') {
      await lab.advance(1_000 * Number(reply.headers['retry-after']));
      reply = await client.post(url);
    }
    published.clear();
    return reply;
  }

  async function validated(...names: string[]) {
    const order = await client.order(...names);
    for (const authorization of order.authorizations) await respond(authorization);
    const csr = csrPayload(names);
    return { ...order, csr, finish: () => client.post(order.finalize, csr) };
  }

  return {
    ...{ ca, lab, a, b, c, client, published, blind, probeMs, probes, peerRequests, warnings },
    ...{ serve, raw, via, newClient, respond, validated, listedKeys, slow },
    async setRules(...texts: string[]) {
      lab.key = { ...lab.key, allow: rulesOf(texts) };
      for (const host of lab.hosts) await host.authorities.keysChanged();
    },
    /** Replaces a host's responses to its peers, and makes it refuse to sign. */
    lie(host: Host, handler: (request: HolderRequest) => Report | Promise<Report>) {
      caAcme.handle(host.deps.direct, (_, request) => handler(request));
      host.reviewOrder = () => Promise.reject(caRefusal('ca', 'no'));
    },
    /** Sends a request to the holder `a`, without the checks of an honest serving host. */
    forward: (op: 'validate' | 'finalize', jws: Uint8Array, from = c) =>
      caAcme.call(from.deps.direct, a.id, { op, keyId, jws }),
    /** The certificate that a finalize request asks for. */
    messageOf(jws: Uint8Array) {
      const request = verifyRequest(jws, client.base);
      return certificateFor(c.ca.state, orderOf(keyId, request), request.payload, lab.now);
    },
    /** The compromised holder `c` proposes a certificate, and needs one honest cosigner. */
    propose: (message: Uint8Array, jws: Uint8Array) =>
      lab.run(lab.sign(c, { message, claim: claimCodec.encode({ kind: 'acme', jws }) }, 'signer')),
  };
}
