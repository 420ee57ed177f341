/** The work during which the writes of the host `ada` fail, and what a user must see afterwards. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import { encodeSignedList, nextList } from '../../../src/access/list.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { bearerOf, parseToken } from '../../../src/base/token-text.ts';
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import { admin, signedBy, user } from '../../access/support.ts';
import type { Host } from '../../budget/world.ts';
import { testCsr } from '../../ca/support.ts';
import type { Cluster } from '../../sim/messages/cluster.ts';
import type { Services } from '../../sim/messages/services.ts';
import { FEE, solanaTransfer } from '../../support/solana-transfer.ts';

export interface Trial {
  /** Runs while writes fail. It may throw. */
  act(): Promise<unknown>;
  /** Checks the state before writes work again. */
  during?(): void;
  /** What the user does afterwards if `act` threw. */
  retry?(): Promise<unknown>;
  /** Must pass soon after writes work again, and after a restart. */
  check(): unknown;
}

/** Prepares a trial while the disk works. */
type Scenario = (cluster: Cluster, services: Services) => Trial | Promise<Trial>;

const TIMEOUT = { timeoutMs: 3_000 };
const unique = (): string => `a${randomBytes(6).toString('hex')}0`;
const repeatable = (act: Trial['act'], check: Trial['check']): Trial => ({
  act,
  retry: act,
  check,
});
const keyOn = (host: Host, name: string) => host.call<KeyView>('GET', `/v1/keys/${name}`);
const textOf = async (host: Host, path: string) => JSON.stringify(await host.call('GET', path));
const heldBy = (...hosts: Host[]) => ({
  threshold: 2,
  participants: hosts.map(({ peerId }) => peerId),
  ...TIMEOUT,
});
const sign = (host: Host, key: string, message = unique()) =>
  host.call<{ sessionId: string }>('POST', '/v1/sign', { key, message, ...TIMEOUT });
const accepts = ({ node }: Host, token: string): boolean =>
  node.tokens.check(bearerOf(parseToken(token))) !== undefined;
const createToken = (host: Host, name: string, may = 'read') =>
  host.call<{ token: string }>('POST', '/v1/tokens', { name, may: [may] });

/** The cluster has users, and the scenarios sign as a host's owner. */
const UNGUARDED = { suite: 'ed25519', guard: null };

async function createKey(c: Cluster, options: object = {}): Promise<string> {
  const name = unique();
  const key = { name, ...UNGUARDED, ...heldBy(c.ada, c.ben), ...options };
  await c.ben.call('POST', '/v1/keys', key);
  await c.until('the key is settled', () => expectSettled(c, name));
  return name;
}

/** Ada has the same epoch as ben, a usable share, all seals, and no old share. */
async function expectSettled({ ada, ben }: Cluster, name: string): Promise<void> {
  const { keyId, epoch } = ben.node.party.key(name);
  expect(ada.node.party.key(name)).toMatchObject({ keyId, epoch, status: 'active' });
  for (const { node } of [ada, ben])
    expect(node.party.redundancy.of(keyId as KeyId).isSettled).toBe(true);
}

async function makeLeader(c: Cluster, { node, peerId }: Host): Promise<void> {
  const { election } = node.leadership;
  await c.until(
    'a transfer',
    () => election.isLeader || election.transfer(peerId, { force: true }),
  );
}

const rosterChange =
  (leader: 'ada' | 'ben'): Scenario =>
  async (c, services) => {
    await makeLeader(c, c[leader]);
    const removeSpares = async (): Promise<void> => {
      for (const peer of c.ben.node.roster.view.members.keys())
        if (c.hosts.every(({ peerId }) => peerId !== peer)) await services.remove(c.ben, peer);
    };
    return repeatable(
      () => services.admitSpare(c.ben).then(removeSpares),
      () => expect(c.ada.node.roster.view.head).toEqual(c.ben.node.roster.view.head),
    );
  };

const keyGeneration =
  (via: 'ada' | 'ben', path: string, options = (): object => ({})): Scenario =>
  (c) => {
    const key = { name: unique(), ...UNGUARDED, ...heldBy(c.ada, c.ben), ...options() };
    const act = () => c[via].call('POST', path, key);
    return {
      act,
      retry: () => sign(c.ben, key.name).catch(act),
      check: () => expectSettled(c, key.name).then(() => sign(c.ada, key.name)),
    };
  };

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  async election(c) {
    await makeLeader(c, c.ada);
    return {
      act: () => c.ada.node.leadership.election.transfer(c.ben.peerId, { force: true }),
      check: () => makeLeader(c, c.ada),
    };
  },
  async 'payment under a total'(c) {
    const name = await createKey(c, { allow: [`sol-tx:total=${3 * FEE}lamports/24h`] });
    const payer = Uint8Array.fromHex(c.ben.node.party.key(name).publicKey);
    const pay = (serial: number) =>
      sign(c.ada, name, solanaTransfer(payer, serial, 2 * FEE).toHex());
    return repeatable(
      () => pay(1),
      () => expect(pay(2)).rejects.toThrow('cannot sign this payment'),
    );
  },
  'roster change on the leader': rosterChange('ada'),
  'roster change on a follower': rosterChange('ben'),

  async invitation(c) {
    const { id } = await c.ada.call<{ id: string }>('POST', '/v1/invitations', {});
    return repeatable(
      () => c.ada.call('DELETE', `/v1/invitations/${id}`),
      async () =>
        expect(await c.ada.node.invitations.list()).toContainEqual(
          expect.objectContaining({ id, state: 'revoked' }),
        ),
    );
  },

  async job(c) {
    await makeLeader(c, c.ada);
    const id = unique();
    return repeatable(
      () => c.ben.call('POST', '/v1/jobs', { kind: 'index', subject: 'release', id }),
      async () => {
        const jobs = await c.ada.call<object[]>('GET', '/v1/jobs');
        expect(jobs).toContainEqual(expect.objectContaining({ id, state: 'done' }));
      },
    );
  },

  async 'token revocation, which is not repeated'(c) {
    const names = [unique(), unique()] as const;
    const tokens = [
      await createToken(c.ada, names[0]),
      await createToken(c.ada, names[1], 'decrypt:secrets'),
    ];
    const check = () => expect(tokens.filter(({ token }) => accepts(c.ada, token))).toEqual([]);
    const act = () =>
      Promise.allSettled(names.map((name) => c.ada.call('DELETE', `/v1/tokens/${name}`)));
    return { act, during: check, check };
  },

  async 'token rotation, after which the user has a working secret'(c) {
    const name = unique();
    let held = await createToken(c.ada, name);
    return {
      async act() {
        held = await c.ada.call('POST', `/v1/tokens/${name}/rotate`, { overlapMs: 0 });
      },
      check: () => expect(accepts(c.ada, held.token)).toBe(true),
    };
  },

  'access list'(c) {
    const users = [admin('admin'), user(unique())];
    const next = signedBy(nextList([c.ben.node.accessLists.current!], { users }), 'admin');
    const served = () => c.ada.node.accessLists.serving().serial;
    return {
      act: () =>
        c.ben
          .call('POST', '/v1/access', { list: encodeSignedList(next).toBase64() })
          .then(() => c.pause(2_000)),
      during() {
        if (c.ada.node.accessLists.current?.hash !== next.hash)
          expect(served).toThrow('cannot store');
      },
      async check() {
        expect(served()).toBe(c.ben.node.accessLists.serving().serial);
        expect(await textOf(c.ada, '/v1/audit?action=access.changed')).toContain(next.hash);
      },
    };
  },

  'audit log': (c) => ({
    act() {
      const logs = [c.ada, c.ben].map(({ node }) => node.audit.log);
      for (const log of logs) log.append({ actor: 'self', action: 'job.submit', outcome: 'ok' });
      return Promise.all(logs.map((log) => log.checkpoint()));
    },
    async check() {
      expect(c.ada.node.audit.log.state).toMatchObject({ waiting: 0, lost: 0 });
      expect(await c.ada.call('GET', '/v1/audit/verify')).toMatchObject({ valid: true });
    },
  }),

  signing(c) {
    const message = unique();
    let sessionId = '';
    return repeatable(
      async () => {
        ({ sessionId } = await sign(c.ada, 'release', message));
      },
      async () => {
        for (const host of [c.ada, c.ben])
          expect(await host.call('GET', `/v1/sessions/${sessionId}`)).toMatchObject({
            state: 'completed',
          });
        expect(await textOf(c.ada, '/v1/audit?action=key.signed')).toContain(sessionId);
        expect(await Array.fromAsync(c.ada.node.store.root.sub('results').entries())).toEqual([]);
      },
    );
  },

  'ECDSA signing': (c) => ({
    act: () => sign(c.ada, 'wallet'),
    check: () => sign(c.ada, 'wallet'),
  }),

  decryption(c, { essential }) {
    const act = () => essential.decryption!(c.ada);
    return { act, check: act };
  },

  'key generation': keyGeneration('ben', '/v1/keys'),
  'key import': keyGeneration('ada', '/v1/keys/import-private', () => ({
    privateKey: randomBytes(32).toString('hex'),
  })),

  'key of other hosts'(c) {
    const key = { name: unique(), suite: 'ed25519', ...heldBy(c.ben, c.mallory) };
    return { act: () => c.ben.call('POST', '/v1/keys', key), check: () => keyOn(c.ada, key.name) };
  },

  refresh: (c) =>
    repeatable(
      () => c.ben.call('POST', '/v1/keys/release/refresh', TIMEOUT),
      () => expectSettled(c, 'release').then(() => sign(c.ada, 'release')),
    ),

  async 'change of rules, which waits for approval'(c) {
    const name = await createKey(c);
    const limits = { perMinute: 77 };
    return {
      act: () => c.ben.call('POST', `/v1/keys/${name}/rules`, { limits, timeoutMs: 300 }),
      async check() {
        for (const { sessionId } of c.ada.node.party.sessions.waiting())
          await c.ada.call('POST', `/v1/sessions/${sessionId}/approve`, {});
        for (const host of [c.ada, c.ben])
          expect(await keyOn(host, name)).toMatchObject({ limits });
      },
    };
  },

  async 'reshare to the other hosts'(c) {
    const name = await createKey(c, heldBy(...c.hosts));
    const reshare = (host: Host) =>
      host.call('POST', `/v1/keys/${name}/reshare`, heldBy(c.ben, c.mallory));
    return {
      act: () => Promise.allSettled([c.ben, c.mallory].map(reshare)),
      async check() {
        expect(await keyOn(c.ada, name)).toMatchObject({ status: 'public', parties: [{}, {}] });
        await sign(c.ben, name);
      },
    };
  },

  async repair(c) {
    const name = await createKey(c, heldBy(...c.hosts));
    const keyId = c.ada.node.party.key(name).keyId as KeyId;
    await c.ada.node.store.root.sub('shares').del(`a/${keyId}`);
    await c.ada.node.party.redundancy.check([keyId]);
    const status = () => c.ada.node.party.key(name).status;
    expect(status()).toBe('lost');
    const act = () =>
      c.ada.call('POST', `/v1/keys/${name}/repair`, { peer: c.ada.peerId, ...TIMEOUT });
    return {
      act,
      retry: async () => status() === 'active' || act(),
      check: () => expectSettled(c, name),
    };
  },

  async 'key stop, which is not repeated'(c) {
    const name = await createKey(c);
    return {
      act: () => c.ada.call('POST', `/v1/keys/${name}/stop`, {}),
      check: async () => expect(await keyOn(c.ada, name)).toMatchObject({ status: 'stopped' }),
    };
  },

  async 'retirement with erasure'(c) {
    const name = await createKey(c);
    const retire = (host: Host) => host.call('POST', `/v1/keys/${name}/retire`, { wipe: true });
    await retire(c.ben);
    return repeatable(
      () => retire(c.ada),
      async () => {
        for (const host of [c.ada, c.ben])
          expect(await keyOn(host, name)).toMatchObject({ status: 'retired' });
      },
    );
  },

  'recovery list'(c) {
    const { list } = c.ben.node.party.protection;
    const hosts = list.map(({ peerId: host, ...keys }) => ({ host, ...keys }));
    return repeatable(
      () => c.ada.call('POST', '/v1/recovery', { hosts }),
      () => expect(c.ada.node.party.protection.list).toEqual(list),
    );
  },

  'issuance and revocation'(c) {
    let serial = '';
    return repeatable(
      async () => {
        const csr = testCsr([`${unique()}.lab`]).toBase64();
        ({ serial } = await c.ben.call<{ serial: string }>('POST', '/v1/ca/tls/certificates', {
          csr,
          ...TIMEOUT,
        }));
        await c.ben.call('POST', '/v1/ca/tls/revoke', { serials: [serial], ...TIMEOUT });
      },
      () => {
        const { state } = c.ada.node.authorities
          .list()
          .find((one) => one.state.key.name === 'tls')!;
        expect([...state.lists.state.entries.keys()]).toContain(serial);
        expect(state.inventory.bySerial(serial)).toMatchObject([{ isSigned: true }]);
      },
    );
  },

  async 'CA of other hosts'(c) {
    const name = unique();
    const ca = {
      name,
      suite: 'ed25519',
      names: ['*.lab'],
      url: `https://${name}.lab`,
      ...heldBy(c.ben, c.mallory),
    };
    // A host can create only a few CAs.
    const creator = [c.ben, c.mallory].find(({ node, peerId }) =>
      node.authorities.hasCapacity(peerId),
    );
    if (creator === undefined) return { act: async () => {}, check: () => {} };
    return {
      act: () => creator.call('POST', '/v1/ca', ca),
      check() {
        const { authorities, listenerCertificates } = c.ada.node;
        expect(
          authorities.list().find(({ state }) => state.key.name === name)?.state.chain,
        ).toBeDefined();
        expect(listenerCertificates.names).toContain(`${name}.lab`);
      },
    };
  },

  'denial of a host replacement'(c) {
    const hosts = [{ old: c.mallory.peerId, new: c.ben.peerId }];
    return repeatable(
      () => c.ada.node.party.replacements.deny(hosts, { by: 'owner', reason: unique() }),
      () =>
        expect(c.ada.node.party.replacements.plan(hosts).decisions).toMatchObject([
          { state: 'denied' },
        ]),
    );
  },

  'new address of a peer': (c) => ({
    act: () => c.restart('mallory').then(() => c.pause(5_000)),
    check: () => expect(c.ada.node.network.direct.connected()).toHaveLength(2),
  }),

  'approval of a roster change': (c) =>
    repeatable(
      () => c.ada.node.endorsements.withdraw(undefined),
      () => expect(c.ada.node.endorsements.approvedPeers()).toEqual([]),
    ),
};
