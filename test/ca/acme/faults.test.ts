/** ACME with compromised, frozen and crashing hosts, and under floods. */
import { describe, expect, it } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import { caSync } from '../../../src/ca/service/messages.ts';
import { caRefusal, DAY_MS, MINUTE_MS } from '../../../src/ca/types.ts';
import { testCa } from '../support.ts';
import { type AcmeClient, base64url, csrPayload, succeeded } from './client.ts';
import { acmeWorld, DIRECTORY, never, REMEMBERED_ORDERS } from './world.ts';

const VALID = { index: 0, type: 'http-01' } as const;
const FAILED = { ...VALID, failure: { type: 'dns', detail: 'a lie' } } as const;
const times = <T>(length: number, make: (i: number) => T) =>
  Array.from({ length }, (_, i) => make(i));

/** The URL of a challenge of an order that no honest host has created. */
function invented(client: AcmeClient, wallMs: number, name: string, type = 'http-01'): string {
  const order = encode([client.thumbprint, Math.floor(wallMs / 1_000), new Uint8Array(16), [name]]);
  return `${client.base}/challenge/${base64url(order)}/0/${type}`;
}

describe('a compromised serving host', () => {
  it('gets only the certificate that the client requested', async () => {
    const { client, newClient, validated, messageOf, propose, lab } = await acmeWorld();
    const { finalize, url, csr } = await validated('wiki.lab');
    const jws = client.jws(finalize, csr);
    const ownCsr = csrPayload(['wiki.lab']);
    const wanted = messageOf(client.jws(finalize, ownCsr));
    const mallory = await newClient();
    for (const [claim, reason] of [
      [jws, 'not the one that the client requested'],
      [mallory.jws(finalize, ownCsr), 'another account'],
      [mallory.jws(finalize, ownCsr, { kid: client.kid }), 'signature of the JWS'],
      [client.jws(url, ownCsr), 'did not finalize'],
      [client.jws(finalize.replace(lab.key.keyId, 'f'.repeat(64)), ownCsr), 'signed URL'],
    ] as const)
      await expect(propose(wanted, claim)).rejects.toThrow(reason);
    await expect(propose(messageOf(jws), jws)).resolves.toHaveLength(64);
  });

  it('gets no certificate unless each name was validated for this order', async () => {
    const { client, validated, respond, messageOf, propose } = await acmeWorld();
    await validated('wiki.lab', 'db.lab');
    const { finalize, authorizations } = await client.order('wiki.lab', 'db.lab');
    await respond(authorizations[0]);
    const jws = client.jws(finalize, csrPayload(['wiki.lab', 'db.lab']));
    await expect(propose(messageOf(jws), jws)).rejects.toThrow('not validated db.lab');
    await client.post((await client.challenge(authorizations[1]!, 'dns-01')).url, {});
    await expect(propose(messageOf(jws), jws)).rejects.toMatchObject({
      details: { rule: 'ca-unvalidated' },
    });
  });

  it('cannot give a client an order for other names', async () => {
    const { client, validated, messageOf, propose } = await acmeWorld();
    const { finalize, csr } = await validated('db.lab');
    const signed = client.jws(finalize, csrPayload(['wiki.lab']));
    const wanted = messageOf(client.jws(finalize, csr));
    await expect(propose(wanted, signed)).rejects.toThrow("exactly the order's names");
  });

  it('cannot use a CSR that was just verified for another order', async () => {
    const { client, validated, messageOf } = await acmeWorld();
    const [wiki, db] = [await validated('wiki.lab'), await validated('db.lab')];
    messageOf(client.jws(wiki.finalize, wiki.csr));
    expect(() => messageOf(client.jws(db.finalize, wiki.csr))).toThrow("exactly the order's names");
  });

  it('cannot use a certificate that was just built for another key', async () => {
    const { client, validated, messageOf } = await acmeWorld();
    const { finalize, csr } = await validated('wiki.lab');
    const other = messageOf(client.jws(finalize, csrPayload(['wiki.lab'])));
    expect(messageOf(client.jws(finalize, csr))).not.toEqual(other);
  });

  it("cannot validate its own order by giving a client that order's token", async () => {
    const { client, newClient, published } = await acmeWorld();
    const mallory = await newClient();
    const { authorizations } = await mallory.order('wiki.lab');
    const { url, keyAuthorization } = await mallory.challenge(authorizations[0], 'http-01');
    published.add(`http-01 wiki.lab ${keyAuthorization.split('.')[0]}.${client.thumbprint}`);
    expect((await client.post(url, {})).outcome).toBe('403 unauthorized');
    expect((await mallory.post(url, {})).outcome).toBe('200 invalid');
  });

  it('causes no probe without a valid request, name and rule', async () => {
    const { client, newClient, lab, forward, probes } = await acmeWorld();
    const request = (name: string, minutes = 0) =>
      client.jws(invented(client, lab.now + minutes * MINUTE_MS, name), {});
    const url = invented(client, lab.now, 'wiki.lab');
    for (const [jws, reason] of [
      [(await newClient()).jws(url, {}, { kid: client.kid }), 'signature'],
      [client.jws(url), 'did not respond'],
      [request('*.apps.lab'), 'did not respond'],
      [request('a.test'), 'no acme rule'],
      [request('a/b.lab'), 'no such order'],
      [request('Wiki.lab'), 'no such order'],
      [request('ca.lab'), 'reserved'],
      [request('wiki.lab', -61), 'expired'],
      [request('wiki.lab', 11), 'future'],
    ] as const)
      await expect(forward('validate', jws)).rejects.toThrow(reason);
    expect(probes).toEqual([]);
    const valid = request('wiki.lab', 9);
    await Promise.all(times(3, () => forward('validate', valid)));
    await forward('validate', valid);
    expect(probes).toHaveLength(1);
  });

  it('cannot use a type of challenge that the rule no longer allows', async () => {
    const { client, validated, setRules, messageOf, propose } = await acmeWorld();
    const { finalize, csr } = await validated('wiki.lab');
    await setRules('dns=*.lab,max=7d,acme=dns-01');
    const jws = client.jws(finalize, csr);
    await expect(propose(messageOf(jws), jws)).rejects.toThrow('not validated');
  });
});

describe('one faulty holder', () => {
  it('cannot validate a name', async () => {
    const { a, b, c, blind, lie, client, respond } = await acmeWorld();
    blind.add(a).add(b);
    lie(c, () => ({ results: [VALID, VALID] }));
    const order = await client.order('wiki.lab');
    const { outcome, json } = await respond(order.authorizations[0]);
    expect(outcome).toBe('200 invalid');
    expect(json.error.detail).toContain('a: connection refused; b: connection refused');
    expect((await client.post(order.url)).outcome).toBe('200 invalid');
  });

  it.each([
    ['reports a failure', () => ({ results: [FAILED, FAILED] })],
    ['reports success before a slow holder', () => ({ results: [VALID] })],
    ['claims to be probing forever', () => ({ results: [], probing: [VALID] })],
    ['is frozen', never],
  ])('cannot fail an order if it %s', async (_, handler) => {
    const world = await acmeWorld({ hosts: 4, holders: 3 });
    world.lie(world.a, handler);
    world.probeMs.set(world.c, 9_000);
    world.client.transport = world.via(world.lab.hosts[3]!);
    expect((await (await world.validated('wiki.lab')).finish()).outcome).toBe('200 valid');
  });

  it('cannot stop a finalize request by freezing', async () => {
    const { a, lab, lie, client, via, validated } = await acmeWorld({ hosts: 4, holders: 3 });
    client.transport = via(lab.hosts[3]!);
    const order = await validated('wiki.lab');
    lie(a, never);
    expect((await order.finish()).outcome).toBe('200 valid');
  });

  it('cannot withhold a certificate after finalize', async () => {
    const { a, ca, lab, lie, client, via, validated, messageOf } = await acmeWorld({
      hosts: 4,
      holders: 3,
    });
    client.transport = via(lab.hosts[3]!);
    const { finalize, csr, finish } = await validated('wiki.lab');
    const certificate = ca.signed(messageOf(client.jws(finalize, csr)));
    lie(a, ({ op }) => ({ results: [], ...(op === 'finalize' && { certificate }) }));
    const { json } = succeeded(await finish());
    expect((await client.post(json.certificate)).outcome).toBe('200');
  });

  it('cannot substitute a certificate', async () => {
    const { ca, c, lie, client, validated, messageOf } = await acmeWorld();
    const { url, finalize, csr } = await validated('wiki.lab');
    const message = messageOf(client.jws(finalize, csr));
    const forged = ca.format.encodeCertificate(message, ca.sign(ca.leaf()));
    for (const certificate of [forged, ca.signed(ca.leaf('wiki.lab'))]) {
      lie(c, () => ({ results: [], certificate }));
      expect((await client.post(url)).outcome).toBe('200 ready');
    }
  });
});

describe("another member's CA", () => {
  async function withRival() {
    const world = await acmeWorld();
    const { lab, ca, c } = world;
    const rival = { ...lab.key, keyId: testCa().key.keyId, creator: c.id };
    for (const { deps, authorities } of lab.hosts) {
      Object.assign(deps, { keys: () => [rival, lab.key] });
      await authorities.keysChanged();
      await (await authorities.get(rival.keyId)).state.addChain([ca.root(lab.now)]);
    }
    return { ...world, rival };
  }

  it('cannot break the directory URL by having the same name', async () => {
    const { a, lab, client, raw } = await withRival();
    client.transport = raw(a, 'client', lab.key.keyId);
    expect((await client.register(DIRECTORY)).base).toContain(lab.key.keyId);
  });

  it('cannot occupy the signing slots by stalling', async () => {
    const { a, lab, client, rival, validated, raw, via } = await withRival();
    const { base } = client;
    const stalled = await a.authorities.get(rival.keyId);
    let sessions = 0;
    stalled.issue = () => {
      sessions++;
      return never();
    };
    await client.register(`${base.replace(lab.key.keyId, rival.keyId)}/directory`);
    const orders = [await validated('a.lab'), await validated('b.lab')];
    client.transport = raw(a);
    for (const { finish } of orders) void finish();
    await lab.advance(100);
    expect(sessions).toBe(2);
    client.transport = via(a);
    await client.register(`${base}/directory`);
    const start = lab.now;
    succeeded(await (await validated('wiki.lab')).finish());
    expect(lab.now - start).toBeLessThan(1_000);
  });
});

describe('failover', () => {
  it('forwards finalize from a holder that could not reach the client', async () => {
    const { a, blind, validated } = await acmeWorld();
    blind.add(a);
    expect((await (await validated('wiki.lab')).finish()).outcome).toBe('200 valid');
  });

  it('lets a client repeat a challenge that too few holders received', async () => {
    const { a, lab, client, respond } = await acmeWorld();
    const [url] = (await client.order('wiki.lab')).authorizations;
    lab.partition(a);
    const refusal = await respond(url);
    expect(refusal.outcome).toBe('503 serverInternal');
    expect(refusal.json.detail).toContain('b: not connected');
    lab.partition();
    expect((await respond(url)).outcome).toBe('200 valid');
  });

  it.each([0, 1, 2, 3])('survives the death of the serving host after step %i', async (last) => {
    const { a, b, lab, client, via, validated } = await acmeWorld({ delayMs: 20 });
    let step = 0;
    client.transport = async (request) => {
      const response = await via(step <= last ? a : b)(request);
      if (step++ === last) lab.crash(a);
      return response;
    };
    const { json } = succeeded(await (await validated('wiki.lab')).finish());
    expect((await client.post(json.certificate)).outcome).toBe('200');
  });

  it('waits for one other holder to store a certificate, and sends it once', async () => {
    const { lab, b, c, validated } = await acmeWorld();
    const { finish } = await validated('wiki.lab');
    let copies = 0;
    caSync.handle(b.deps.direct, async (_, request) => {
      await new Promise<void>((done) => lab.time.at(1_000, done));
      if (request.op === 'add-certificates') copies++;
      return b.ca.respond(request);
    });
    c.handlers!.set('ca/sync', never);
    const start = lab.now;
    succeeded(await finish());
    expect(copies).toBe(1);
    expect(lab.now - start).toBeLessThan(3_000);
  });

  it('gives the same certificate on every host, even before it has replicated', async () => {
    const { lab, client, via, validated, serve } = await acmeWorld({ hosts: 4, holders: 3 });
    const order = await validated('wiki.lab');
    for (const host of lab.hosts) host.handlers!.set('ca/sync', never);
    let signatures = 0;
    lab.onSigned = () => signatures++;
    const chains = new Set<unknown>();
    for (const host of lab.hosts) {
      client.transport = via(host);
      const { json } = succeeded(await order.finish());
      chains.add(succeeded(await client.post(json.certificate)).body);
      const other = await client.post(order.finalize, csrPayload(['wiki.lab']));
      expect(other.json.detail).toContain('finalized for another key');
      serve(host);
    }
    expect([signatures, chains.size]).toEqual([1, 1]);
  });
});

describe('a slow validation', () => {
  async function started(world: Awaited<ReturnType<typeof acmeWorld>>, name = 'wiki.lab') {
    const { client, published } = world;
    const order = await client.order(name);
    const { url, keyAuthorization } = await client.challenge(order.authorizations[0], 'http-01');
    published.add(`http-01 ${name} ${keyAuthorization}`);
    return { order, url };
  }

  it('is processing on every host until the last holder has probed', async () => {
    const world = await acmeWorld({ hosts: 4, holders: 3 });
    const { lab, client, via, probeMs } = world;
    probeMs.set(world.c, 9_000);
    const { order, url } = await started(world);
    const headers = { 'retry-after': '2' };
    expect(await client.post(url, {})).toMatchObject({ outcome: '200 processing', headers });
    const states = async () => {
      const all: string[] = [];
      for (const host of lab.hosts) {
        client.transport = via(host);
        for (const one of [url, order.authorizations[0]])
          all.push((await client.post(one)).json.status);
      }
      return all;
    };
    expect(await states()).toEqual(times(4, () => ['processing', 'pending']).flat());
    await lab.advance(7_000);
    expect(await states()).toEqual(times(8, () => 'valid'));
  });

  it('waits only so long on another host for a holder that claims to be probing', async () => {
    const world = await acmeWorld();
    const { lab, client, via, lie } = world;
    lie(world.c, () => ({ results: [], probing: [VALID] }));
    const { order, url } = await started(world);
    expect((await client.post(url, {})).outcome).toBe('200 valid');
    client.transport = via(world.b);
    expect((await client.post(url)).outcome).toBe('200 processing');
    succeeded(await client.post(order.finalize, csrPayload(['wiki.lab'])));
    await lab.advance(13_000);
    expect((await client.post(url)).outcome).toBe('200 valid');
  });

  it('keeps the request slot of a repeated response that only polls the holders', async () => {
    const world = await acmeWorld();
    const { b, c, lab, client, via, raw, lie } = world;
    lie(c, () => ({ results: [], probing: [VALID] }));
    const { url } = await started(world);
    await client.post(url, {});
    client.transport = via(b);
    expect((await client.post(url)).outcome).toBe('200 processing');
    let polls = 0;
    lie(c, () => {
      polls++;
      return never();
    });
    client.transport = raw(b);
    times(20, () => client.post(url, {}));
    await lab.advance(1_000);
    expect(polls).toBe(8);
  });

  it('holds no request slot, so one client gets 30 names validated at once', async () => {
    const world = await acmeWorld();
    const { a, c, lab, client, raw, via, probeMs, blind } = world;
    probeMs.set(c, 10_000);
    blind.add(c);
    const urls: string[] = [];
    for (let i = 0; i < 30; i++) urls.push((await started(world, `h${i}.lab`)).url);
    const start = lab.now;
    client.transport = raw(a);
    const replies = await lab.run(Promise.all(urls.map((url) => client.post(url, {}))));
    expect(replies.map(({ outcome }) => outcome)).toEqual(times(30, () => '200 processing'));
    expect(lab.now - start).toBe(2_000);
    await lab.advance(30_000);
    client.transport = via(a);
    for (const url of urls) expect((await client.post(url)).outcome).toBe('200 valid');
  });

  it('counts against its client after it has failed', async () => {
    const { a, c, lab, client, raw, probes, probeMs } = await acmeWorld();
    probeMs.set(c, 10_000);
    client.transport = raw(a);
    const respond = (i: number) => lab.run(client.post(invented(client, lab.now, `h${i}.lab`), {}));
    for (let i = 0; i < 12; i++) expect((await respond(i)).outcome).toBe('200 invalid');
    expect((await respond(12)).outcome).toBe('200 processing');
    expect(probes).toHaveLength(3 * 12);
    client.transport = raw(a, 'another client');
    expect((await respond(13)).outcome).toBe('200 invalid');
  });

  it('repeats a failed probe while there is no verdict', async () => {
    const world = await acmeWorld();
    const { b, c, lab, client, blind, probes } = world;
    lab.crash(c);
    blind.add(b);
    const { order, url } = await started(world);
    for (let i = 0; i < 2; i++) expect((await client.post(url, {})).outcome).toBe('200 processing');
    blind.clear();
    await lab.advance(3_000);
    expect(probes).toHaveLength(3);
    expect((await client.post(url)).outcome).toBe('200 valid');
    succeeded(await client.post(order.finalize, csrPayload(['wiki.lab'])));
  });

  it("ends as invalid, with each holder's result, if the retries do not decide it", async () => {
    const { b, c, lab, client, blind, respond } = await acmeWorld();
    lab.crash(c);
    blind.add(b);
    const order = await client.order('wiki.lab');
    const { outcome, json } = await respond(order.authorizations[0]);
    expect(outcome).toBe('200 invalid');
    expect(json.error.detail).toContain('a: valid; b: connection refused; c: not connected');
    expect((await client.post(order.url)).outcome).toBe('200 invalid');
  });
});

describe('a flood', () => {
  it('of failing orders does not evict a validated one', async () => {
    const { client, lab, validated, forward } = await acmeWorld({ threshold: 3 });
    const order = await validated('wiki.lab');
    for (let i = 0; i < REMEMBERED_ORDERS; i++)
      await forward('validate', client.jws(invented(client, lab.now, `h${i}.lab`), {}));
    expect((await order.finish()).outcome).toBe('200 valid');
  });

  it('of challenges is limited for each client and for each forwarding host', async () => {
    const { a, b, client, lab, forward, probes, probeMs, raw } = await acmeWorld();
    probeMs.set(a, 9_000);
    const url = (name: string) => invented(client, lab.now, `${name}.lab`);
    const flood = Promise.allSettled(
      times(60, (i) => forward('validate', client.jws(url(`f${i}`), {}))),
    );
    const started = async (prefix: string) => {
      await lab.advance(100);
      return new Set(probes.map(({ name }) => name).filter((name) => name[0] === prefix)).size;
    };
    expect(await started('f')).toBe(48);
    probeMs.set(b, 9_000);
    client.transport = raw(b);
    times(16, (i) => client.post(url(`g${i}`), {}));
    expect(await started('g')).toBe(12);
    client.transport = raw(b, 'another client');
    void client.post(url('h'), {});
    expect(await started('h')).toBe(1);
    expect((await lab.run(flood)).at(-1)).toMatchObject({ reason: { code: 'BUSY' } });
  });

  it('of finalize requests runs two signing sessions at a time, one for each order', async () => {
    const { a, b, c, client, lab, validated, forward } = await acmeWorld({ delayMs: 5 });
    const requests: Uint8Array[] = [];
    for (let i = 0; i < 6; i++) {
      const { finalize, csr } = await validated(`h${i}.lab`);
      requests.push(client.jws(finalize, csr));
    }
    const { sign } = a.deps;
    const concurrency: number[] = [];
    let running = 0;
    const counting: typeof sign = (...args) => {
      concurrency.push(++running);
      return sign(...args).finally(() => running--);
    };
    Object.assign(a.deps, { sign: counting });
    const all = requests.flatMap((jws) => [b, c].map((from) => forward('finalize', jws, from)));
    await lab.run(Promise.all(all));
    expect([concurrency.length, Math.max(...concurrency)]).toEqual([6, 2]);
  });

  it('of orders for one name is told when to retry, although a holder lies', async () => {
    const { c, lab, client, validated, lie } = await acmeWorld();
    for (let i = 0; i < 50; i++) succeeded(await (await validated('wiki.lab')).finish());
    const order = await validated('wiki.lab');
    const honest = c.handlers!.get('ca/acme')!;
    const { reviewOrder } = c;
    lie(c, () => Promise.reject(caRefusal('ca-quota', 'a lie', 365 * DAY_MS)));
    const { outcome, json, headers } = await order.finish();
    expect(`${outcome} ${json.detail}`).toMatch(/^429 rateLimited.*50 unexpired.*in 1h 40m/);
    expect(headers['retry-after']).toBe('6051');
    c.handlers!.set('ca/acme', honest);
    c.reviewOrder = reviewOrder;
    await lab.advance(6_051_000);
    await client.register(DIRECTORY);
    succeeded(await (await validated('wiki.lab')).finish());
  });
});

describe('a holder that is known to be slow', () => {
  it('delays no step of an order', async () => {
    const { lab, c, client, slow, lie, validated } = await acmeWorld();
    lie(c, never);
    slow.add(c);
    const startMs = lab.now;
    const { url, finish } = await validated('wiki.lab');
    expect((await client.post(url)).json.status).toBe('ready');
    expect((await finish()).json.status).toBe('valid');
    expect(lab.now - startMs).toBeLessThan(2_000);
  });

  it('is awaited if its vote decides a validation', async () => {
    const { b, c, slow, blind, probeMs, validated } = await acmeWorld();
    blind.add(b);
    slow.add(c);
    probeMs.set(c, 4_000);
    expect((await (await validated('wiki.lab')).finish()).json.status).toBe('valid');
  });
});
