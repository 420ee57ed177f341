/** The client's side of revocation, against in-process hosts that run the real operations. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Call, RouteTable } from '../../src/api/core/operation.ts';
import { authorityRoutes } from '../../src/api/operations/authorities.ts';
import { revocationRoutes } from '../../src/api/operations/revocations.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { formatOf } from '../../src/ca/key/format.ts';
import { claimCodec } from '../../src/ca/service/messages.ts';
import { nextList, nextListTime, readList } from '../../src/ca/state/revocations.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { commonName } from '../../src/ca/x509/names.ts';
import { pemText, readSignedCertificate } from '../../src/ca/x509/pem.ts';
import { leafMessage, rootMessage } from '../../src/ca/x509/templates.ts';
import { type RevokeFlags, revokeCommand } from '../../src/cli/commands/certificates/revoke.ts';
import { offboardUsers } from '../../src/cli/commands/certificates/revoke-targets.ts';
import type { ControlClient } from '../../src/cli/terminal/client.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { findCertificates } from '../../src/client/certificates/inventory.ts';
import { caToJson } from '../../src/mpc/ca-json.ts';
import { type Host, Lab, NEVER } from '../ca/lab.ts';
import { testCa, testKey } from '../ca/support.ts';

const ROUTES: RouteTable = { ...authorityRoutes, ...revocationRoutes };

/** A logged-in client. Host `a` serves it, and gives the responses in `lies`. */
async function setUp(kind: 'x509' | 'ssh' = 'x509', longestLifetimeMs?: number, agoMs = 30_000) {
  const ca = testCa({}, { isAdopted: longestLifetimeMs === undefined, longestLifetimeMs });
  const key = kind === 'ssh' ? { ...ca.key, ca: { kind } } : ca.key;
  const lab = new Lab({ key, sign: ca.sign, formatOf, startMs: Date.now() - agoMs });
  const [a, b, c] = lab.hosts;
  for (const host of lab.hosts) await lab.start(host);
  const root = rootMessage({ ...ca.key, isAdopted: false }, validityFrom(lab.now, 3_650 * DAY_MS));
  if (kind === 'x509') await a.ca.importChain([ca.signed(root)]);
  await lab.advance(30_000);
  const home = mkdtempSync(join(tmpdir(), 'bzzz-revoke-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const lies = new Map<string, unknown>();
  const view = { ...lab.key, publicKey: toHex(key.groupKey), ca: caToJson(key.ca) };
  const members = new Map(lab.hosts.map(({ id, name }) => [id, { peerId: id, name }]));
  const clientOf = (host: Host) => ({
    name: host.name,
    peerId: host.id,
    warn: () => {},
    until: (): unknown => clientOf(host),
    witnesses: async (): Promise<unknown> => hosts,
    allHosts: (): unknown => hosts,
    unchecked(route: string, input?: object) {
      return this.invoke(route, input);
    },
    async invoke(route: string, { path, ...input }: { path?: object; body?: object } = {}) {
      if (host === a && lies.has(route)) return lies.get(route);
      if (!host.handlers) throw new BzzzError('DAEMON_UNREACHABLE', 'connection refused');
      if (route === 'GET /v1/keys') return [view];
      if (route === 'GET /v1/keys/{name}') return view;
      if (route === 'GET /v1/roster') return { members: [...members.values()], removed: [] };
      const { operation } = ROUTES[route.replaceAll(/\{(\w+)\}/g, ':$1') as keyof RouteTable]!;
      const roster = { status: 'member', view: { members } };
      const node = { authorities: host.authorities, party: { findKey: () => view }, roster };
      const body = operation.body?.parse(input.body);
      const call = { ...input, params: path, body, caller: 'login ada', signal: NEVER } as Call;
      return operation.run({ node, clock: host.deps.clock }, call);
    },
  });
  const hosts = lab.hosts.map(clientOf) as unknown as [ControlClient, ...ControlClient[]];
  const printed: string[] = [];
  const out = { write: (text: unknown) => printed.push(String(text)) };
  const io = { out, err: out, stdin: Readable.from([]), env: { HOME: home } };
  const context = Object.assign(new Context({ json: true }, new Map(), NEVER, io), {
    client: async () => hosts[0],
    clients: async () => hosts,
  });
  const serialOf = (message: Uint8Array) => ca.format.readLeaf(message)!.serial;
  return {
    ...{ lab, ca, a, b, c, lies, home, client: hosts[0] },
    root: ca.signed(root),
    revoked: () => [...b.lists.newest!.entries.keys()],
    remove: (user: string) => offboardUsers(context, [user]),
    async revoke(flags: RevokeFlags, ...paths: string[]) {
      await revokeCommand(context, paths, paths.length > 0 ? flags : { ca: 'tls', ...flags });
      return JSON.parse(printed.at(-1)!);
    },
    file(name: string, content: string | Uint8Array) {
      writeFileSync(join(home, name), content);
      return join(home, name);
    },
    async issue(user: string, purposes = ['client'], isWithheld = false) {
      const message = ca.leaf(`${user}.lab`, { purposes });
      await lab.sign(a, { message, requestedBy: `login ${user}` }, isWithheld && 'signer');
      return serialOf(message);
    },
    /** A signed list that no host has. */
    list(serials: string[], from = nextListTime(a.lists, lab.now), signer = ca) {
      return signer.signed(ca.format.listMessage(nextList(a.lists, key, from, serials)));
    },
    claimSuccess(list: Uint8Array) {
      lies.set('POST /v1/ca/{key}/revoke', {
        list: list.toBase64(),
        added: [],
        unknown: [],
        lacking: [],
      });
      lies.set('POST /v1/ca/{key}/lists', { floor: '0' });
    },
    /** Makes `a` tell its peers that a serial is that of a client certificate of the user. */
    frame(serial: string, user = 'bob') {
      const [real] = a.ca.state.inventory.bySerial(serial);
      const fake = { ...real!, id: 'f'.repeat(64), by: `login ${user}`, role: 'client' as const };
      const respond = a.ca.respond.bind(a.ca);
      a.ca.respond = async (request) =>
        request.op === 'search' ? { entries: request.after ? [] : [fake] } : respond(request);
    },
  };
}

describe('cert revoke', () => {
  it('recognizes files by signature, and imports older certificates', async () => {
    const { ca, revoke, revoked, file } = await setUp();
    const forged = file('forged.crt', testCa().signed(ca.leaf()));
    await expect(revoke({}, forged)).rejects.toThrow('not issued by a managed CA');
    await expect(revoke({ ca: 'tls' }, forged)).rejects.toThrow('no certificate issued by');
    const pems = Array.from({ length: 300 }, () => pemText('certificate', ca.signed(ca.leaf())));
    const saved = Buffer.from(`\ufeff${pems.join('').replaceAll('\n', '\r\n')}`, 'utf16le');
    expect((await revoke({}, file('old.crt', saved))).warnings).toEqual([]);
    expect(revoked()).toHaveLength(300);
  });

  it('leaves the key usable only if every revocation had a routine reason', async () => {
    const { lab, a, b, issue, revoke } = await setUp();
    const serial = [await issue('bob')];
    lab.crash(lab.hosts[2]);
    const refused = () =>
      Promise.all([a, b].map(async ({ ca }) => [...(await ca.state.revokedKeys.all()).values()]));
    await expect(revoke({ serial, reason: 'lost' })).rejects.toThrow('invalid value "lost"');
    await revoke({ serial, reason: 'superseded' });
    expect(await refused()).toEqual([[], []]);
    await revoke({ serial, reason: 'keyCompromise' });
    const { warnings } = await revoke({ serial, reason: 'superseded' });
    expect(warnings).toContainEqual(expect.stringContaining('--reason does not apply'));
    expect(await refused()).toEqual([serial, serial]);
  });

  it("certifies a revoked certificate's key again only after a routine reason", async () => {
    const { lab, ca, a, c, revoke } = await setUp();
    const { publicKey } = testKey();
    const certify = async (host: Host) => {
      const message = ca.leaf('wiki.lab', { publicKey });
      await lab.sign(host, { message });
      return [ca.format.readLeaf(message)!.serial];
    };
    const serial = await certify(a);
    lab.crash(c);
    await revoke({ serial, reason: 'superseded' });
    await lab.start(c);
    await lab.advance(1_000);
    await certify(c);
    await revoke({ serial });
    await expect(certify(a)).rejects.toThrow('belongs to revoked certificate');
  });

  it('splits over 1,000 serials into several requests', async () => {
    const { a, list, revoke, revoked } = await setUp();
    const serial = Array.from({ length: 1_001 }, (_, i) => (0x1000 + i).toString(16));
    await a.ca.importList(list(serial.slice(1, -1)));
    expect((await revoke({ serial })).added).toEqual([serial[0], serial.at(-1)]);
    expect(revoked()).toEqual(serial);
  });

  it('accepts pasted serials, and names unknown ones and hosts that lack the list', async () => {
    const { lab, c, issue, revoke } = await setUp();
    const known = await issue('bob');
    lab.crash(c);
    const serial = [known.toUpperCase().replace(/..(?!$)/g, '$&:'), '0xA'];
    expect(await revoke({ serial })).toMatchObject({
      added: [known, '0a'],
      lacking: [c.id],
      warnings: [
        expect.stringContaining('0a is not in the inventory'),
        expect.stringMatching(/^c did not confirm/),
      ],
    });
  });

  it.each<[string, (hex: string) => string]>([
    ['decimal', (hex) => String(BigInt(`0x${hex}`))],
    ['colons and a line break', (hex) => hex.replaceAll(/..\B/g, '$&:').replace(':', ':\n  ')],
    ['the format of Windows', (hex) => `\u200e${hex.replaceAll(/../g, '$& ')}`],
    ['0x and leading zeros', (hex) => `0x00${hex}`],
    ['the output of OpenSSL', (hex) => `serial=${hex.toUpperCase()}`],
  ])('revokes a serial number in %s', async (_, spell) => {
    const { issue, revoke } = await setUp();
    const serial = await issue('bob');
    expect((await revoke({ serial: [spell(serial)] })).added).toEqual([serial]);
  });

  it('refuses a serial number that may not be the intended one', async () => {
    const { issue, revoke, revoked, root } = await setUp();
    const [bob, eve] = [await issue('bob'), await issue('eve')];
    for (const [serial, error] of [
      [`,${bob}`, { message: expect.stringContaining('for --serial') }],
      [`${bob} ${eve}`, { hint: expect.stringContaining('with commas') }],
      [String(2n ** 158n), { hint: expect.stringContaining('if the number is decimal') }],
      [
        toHex(readSignedCertificate(root)!.serial),
        { message: expect.stringContaining('serial number of the CA certificate') },
      ],
    ] as const)
      await expect(revoke({ serial: [serial] })).rejects.toMatchObject(error);
    expect(revoked()).toEqual([]);
    expect((await revoke({ serial: [bob, bob] })).warnings).toEqual([]);
    expect((await revoke({ serial: [bob] })).warnings.join()).toContain('was already revoked');
  });

  it('revokes all certificates in a file, or none if the list cannot revoke one', async () => {
    const { ca, root, revoke, revoked, file } = await setUp();
    const revokeAll = (...all: Uint8Array[]) =>
      revoke(
        { ca: 'tls' },
        file('all.crt', all.map((one) => pemText('certificate', one)).join('')),
      );
    const validity = validityFrom(Date.now() - 9 * DAY_MS, DAY_MS);
    const [valid, expired] = [ca.signed(ca.leaf()), ca.signed(ca.leaf('old.lab', validity))];
    const renamed = leafMessage(
      { ...ca.key, ca: { ...ca.key.ca, subject: commonName('Next') } },
      { ...readSignedCertificate(valid)!, names: [], purposes: ['client'] },
    );
    await expect(revokeAll(root)).rejects.toThrow('no certificate issued by');
    await expect(revokeAll(valid, testCa().signed(ca.leaf()))).rejects.toThrow('did not issue');
    await expect(revokeAll(valid, ca.signed(renamed))).rejects.toThrow('under another name');
    expect(revoked()).toEqual([]);
    expect(await revokeAll(valid, root, expired)).toMatchObject({
      entries: 2,
      warnings: [
        expect.stringMatching(/CA certificate "CN=Lab CA" .* was not revoked/),
        expect.stringContaining('already expired'),
      ],
    });
  });

  it('never starts a new file by accident', async () => {
    const { revoke, home } = await setUp();
    const crl = join(home, 'tls.crl');
    await expect(revoke({ crl })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(existsSync(crl)).toBe(false);
    await revoke({ crl, create: true });
    await expect(revoke({ crl, create: true })).rejects.toThrow('already exists');
  });

  it("keeps a file's encoding and other content, and rejects a modified list", async () => {
    const { a, root, list, file, revoke } = await setUp();
    const newest = () => Buffer.from(a.lists.newest!.encoded);
    const crl = file('der.crl', list([]));
    await revoke({ crl, serial: ['41:41:41:41:41'] });
    expect(readFileSync(crl)).toEqual(newest());
    writeFileSync(crl, readFileSync(crl, 'latin1').replace('AAAAA', 'AAAAB'), 'latin1');
    await expect(revoke({ crl })).rejects.toThrow('is not a revocation list of CA tls');
    const both = () => pemText('certificate', root) + pemText('revocation list', newest());
    const shared = file('both.pem', both());
    await revoke({ crl: shared, serial: ['0a'] });
    expect(readFileSync(shared, 'utf8')).toBe(both());
  });

  it('reads SSH serials as decimal, and an SSH list that Windows has saved', async () => {
    const { a, revoke, file } = await setUp('ssh');
    const text = Buffer.from(a.lists.newest!.encoded).toString();
    const crl = file('revoked', `\ufeff${text.replaceAll('\n', '\r\n')}`);
    const { added } = await revoke({ crl, serial: ['Serial: 010, (serial 11)', '0x10'] });
    expect(added).toEqual(['10', '11', '16']);
    expect(readFileSync(crl, 'utf8')).toContain('serial: 16 ');
    await expect(revoke({ serial: ['0'] })).rejects.toThrow('0 cannot be revoked');
    await expect(revoke({ serial: ['1a'] })).rejects.toThrow('invalid value');
  });

  it('revokes by name or user, and nothing if an argument is wrong', async () => {
    const { issue, revoke, revoked } = await setUp();
    const [bob, eve] = [await issue('bob'), await issue('eve', ['server']), await issue('max')];
    await expect(revoke({ name: ['bob.lab', 'typo.lab'] })).rejects.toThrow('--name typo.lab');
    await expect(revoke({ user: [''] })).rejects.toThrow('cannot be empty');
    await expect(revoke({})).rejects.toThrow('nothing to revoke');
    expect(revoked()).toEqual([]);
    await revoke({ name: ['BOB.lab'], user: ['eve'] });
    expect(revoked()).toEqual([bob, eve].sort());
  });

  it('fails on a disputed row, after revoking the rest', async () => {
    const { issue, frame, revoke, revoked } = await setUp();
    const [bob, eve] = [await issue('bob'), await issue('eve')];
    frame(eve);
    await expect(revoke({ user: ['bob'] })).rejects.toMatchObject({ details: { disputed: [eve] } });
    expect(revoked()).toEqual([bob]);
  });

  it("merges a cron job's file, even if the host ignores it", async () => {
    const { ca, a, list, file, revoke, revoked, claimSuccess } = await setUp();
    const crl = file('tls.crl', list(['0a'], Date.UTC(2020, 0)));
    claimSuccess(a.lists.newest!.encoded);
    await revoke({ crl });
    expect(revoked()).toEqual(['0a']);
    expect(readList(ca.format, readFileSync(crl))?.id).toBe(a.lists.newest?.id);
  });

  it('warns a cron job about a list that the holders have stopped renewing', async () => {
    const { revoke, file, list } = await setUp('x509', undefined, 3 * 86_400_000);
    const { warnings } = await revoke({ crl: file('tls.crl', list([])) });
    expect(warnings).toEqual([expect.stringContaining('was not renewed since')]);
  });

  it('restores forgotten revocations from its own copy', async () => {
    const { lab, ca, revoke, revoked } = await setUp();
    const disks = lab.hosts.map(({ disk }) => new Map(disk));
    const { copy } = await revoke({ serial: ['0a'] });
    expect(readList(ca.format, readFileSync(copy))?.entries.has('0a')).toBe(true);
    for (const host of lab.hosts) lab.crash(host);
    for (const [i, host] of lab.hosts.entries())
      await lab.start(Object.assign(host, { disk: disks[i] }));
    expect(revoked()).toEqual([]);
    await revoke({ serial: ['0b'] });
    expect(revoked()).toEqual(['0a', '0b']);
  });
});

describe('a host that fakes a revocation', () => {
  it.each(['forged', 'incomplete', 'expired'])(
    'is caught with a list that is %s',
    async (fault) => {
      const { lab, c, list, claimSuccess, revoke } = await setUp();
      const from =
        fault === 'expired' ? Math.floor((lab.now - 8 * DAY_MS) / 1_000) * 1_000 : undefined;
      claimSuccess(
        list(fault === 'incomplete' ? [] : ['0a'], from, fault === 'forged' ? testCa() : undefined),
      );
      lab.crash(c);
      lab.partition(lab.hosts[0]);
      await expect(revoke({ serial: ['0a'] })).rejects.toThrow('a returned an invalid revocation');
    },
  );

  it('cannot withhold the list', async () => {
    const { list, claimSuccess, revoke, revoked } = await setUp();
    claimSuccess(list(['0a']));
    await revoke({ serial: ['0a'] });
    expect(revoked()).toEqual(['0a']);
  });

  it('cannot count on a restored holder', async () => {
    const { lab, b, c, list, claimSuccess, revoke } = await setUp();
    // This list outranks all that the holder may have signed before the restore.
    claimSuccess(list(['0a'], Math.ceil(lab.now / 1_000 + 1) * 1_000));
    lab.crash(c);
    await lab.restore(b, b.disk);
    await expect(revoke({ serial: ['0a'] })).rejects.toThrow('only 1 of 2 required holders');
  });

  it.each([1, 2])('cannot keep a later list in reserve with %i holders', async (count) => {
    const { lab, ca, a, b, c, list, claimSuccess, revoke } = await setUp();
    claimSuccess(list(['0a']));
    const from = nextListTime(a.lists, lab.now) + 5_000;
    const reserve = nextList(a.lists, ca.key, from, ['0b']);
    const claim = claimCodec.encode({ kind: 'list', from, serials: ['0b'] });
    const request = {
      key: lab.key,
      message: ca.format.listMessage(reserve),
      claim,
      via: a.id,
      by: '',
    };
    for (const host of [b, c].slice(0, count)) await (await host.ca.review(request)).record();
    if (count === 2) {
      lab.partition(a);
      b.side = 2;
      await expect(revoke({ serial: ['0a'] })).rejects.toThrow('only 1 of 2 required holders');
      lab.partition();
    }
    const ticker = setInterval(() => void lab.advance(10), 10);
    onTestFinished(() => clearInterval(ticker));
    expect(BigInt((await revoke({ serial: ['0a'] })).number)).toBeGreaterThan(reserve.number);
  });
});

describe('a withheld revocation from before the certificate was issued', () => {
  /** The entry expires in an hour. */
  async function released() {
    const all = await setUp('x509', 90 * DAY_MS);
    const { lab, a, issue, list } = all;
    const serial = await issue('bob');
    const date = nextListTime(a.lists, lab.now) - 98 * DAY_MS + 3_600_000;
    await a.ca.importList(list([serial], date));
    await a.ca.renewList(NEVER);
    expect(a.lists.newest?.entries.get(serial)).toBe(date);
    return { ...all, serial };
  }

  it('is not a confirmation', async () => {
    const { lab, a, b, serial, claimSuccess, revoke } = await released();
    claimSuccess(a.lists.newest!.encoded);
    await revoke({ serial: [serial] });
    expect(b.lists.newest?.entries.get(serial)).toBeGreaterThan(lab.now - DAY_MS);
  });

  it('does not settle a disputed row', async () => {
    const { serial, frame, revoke, remove } = await released();
    frame(serial, 'eve');
    await expect(revoke({ user: ['eve'] })).rejects.toThrow('others may match');
    expect((await remove('eve')).problems).toEqual([expect.stringContaining(serial)]);
  });

  it('is not shown as revoked until it is repeated', async () => {
    const { lab, client, serial, revoke } = await released();
    const state = async () =>
      (await findCertificates(client, lab.key.keyId, { serial })).entries[0]?.state;
    expect(await state()).toBe('valid');
    await revoke({ serial: [serial] });
    expect(await state()).toBe('revoked');
  });
});

describe('the removal of a user', () => {
  it('revokes client certificates, including withheld ones, and fails until the others are revoked', async () => {
    const { issue, remove, revoke, revoked } = await setUp();
    const clients = [await issue('bob'), await issue('bob', ['client'], true)];
    const kept = [await issue('bob', ['server', 'client'])];
    await issue('eve');
    expect(await remove('bob')).toMatchObject({
      problems: [expect.stringMatching(`${kept[0]}.*new private keys`)],
      certificates: [{ ca: 'tls', revoked: expect.arrayContaining(clients), kept }],
    });
    expect(revoked()).toEqual(clients.sort());
    await revoke({ user: ['bob'] });
    expect((await remove('bob')).problems).toEqual([]);
  });

  it('finds a CA and rows that a host hides', async () => {
    const { lies, issue, remove, revoked } = await setUp();
    const serial = await issue('bob');
    lies.set('GET /v1/keys', []);
    lies.set('GET /v1/ca/{key}/certificates', {
      entries: [],
      next: null,
      silent: [],
      isComplete: true,
    });
    expect((await remove('bob')).problems).toEqual([]);
    expect(revoked()).toEqual([serial]);
  });

  it.each([
    ['bob', 'server'],
    ['eve', 'client'],
  ])("spares %s's %s certificate that a host misreports", async (user, purpose) => {
    const { issue, frame, remove, revoked } = await setUp();
    const serial = await issue(user, [purpose]);
    frame(serial);
    expect((await remove('bob')).problems.at(-1)).toContain(`disagree about ${serial}`);
    expect(revoked()).toEqual([]);
  });

  it('spares a server certificate if all hosts list a client certificate with its serial', async () => {
    const { a, b, c, issue, remove, revoked } = await setUp();
    const serial = await issue('bob', ['server']);
    for (const { ca } of [a, b, c]) {
      const search = ca.search.bind(ca);
      ca.search = async (...args) => {
        const { entries, ...rest } = await search(...args);
        const twin = { ...entries[0]!, id: 'f'.repeat(64), role: 'client' as const };
        return { ...rest, entries: [...entries, twin] };
      };
    }
    expect((await remove('bob')).problems.at(-1)).toContain(`disagree about ${serial}`);
    expect(revoked()).toEqual([]);
  });

  it("revokes nothing on the word of a host that makes the others' searches fail", async () => {
    const { a, b, c, lies, issue, remove, revoked } = await setUp();
    const [real] = a.ca.state.inventory.bySerial(await issue('eve', ['server']));
    const [from, until] = [real!.from, real!.until].map((ms) => new Date(ms).toISOString());
    const entries = [{ ...real, from, until, role: 'client', state: 'valid', isDisputed: false }];
    const page = { entries, next: null, silent: [], isComplete: true };
    lies.set('GET /v1/ca/{key}/certificates', page);
    // This is the effect of feeding them more rows than a client accepts.
    for (const { ca } of [b, c]) ca.search = () => Promise.reject(new BzzzError('TOO_LARGE', ''));
    const { problems } = await remove('bob');
    expect(revoked()).toEqual([]);
    expect(problems.join()).toContain(`disagree about ${real!.serial}`);
  });

  it('fails if the search is incomplete', async () => {
    const { lab, a, b, c, lies, remove } = await setUp();
    lab.crash(c);
    lab.partition(a);
    expect((await remove('bob')).problems).toEqual([expect.stringContaining('too few hosts')]);
    lab.crash(b);
    lies.set('GET /v1/keys', []);
    expect((await remove('bob')).problems).toEqual(['only one host listed its CAs']);
  });

  it('fails on a retired CA only if it has a valid client certificate of the user', async () => {
    const { lab, issue, remove } = await setUp();
    await issue('bob');
    const server = await issue('eve', ['server']);
    lab.key = { ...lab.key, isRetired: true };
    for (const host of lab.hosts) await host.authorities.keysChanged();
    expect((await remove('bob')).problems).toEqual([expect.stringContaining('is retired')]);
    expect(await remove('eve')).toMatchObject({
      problems: [],
      warnings: [expect.stringContaining(server)],
    });
  });
});
