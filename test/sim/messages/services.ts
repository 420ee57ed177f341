/**
 * The work that users expect of a cluster. It provides the honest messages that the generator
 * mutates, and shows afterwards that every service still works.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { ALL_ROUTES } from '../../../scripts/generate/all-routes.ts';
import { encodeSignedList, nextList } from '../../../src/access/list.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { issuePass } from '../../../src/mpc/protection/pass.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { entriesFrom } from '../../../src/roster/chain.ts';
import { type Proposal, signEndorsement } from '../../../src/roster/endorsement.ts';
import type { Change } from '../../../src/roster/entry.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { hex } from '../../budget/row.ts';
import { approve, type Host, http } from '../../budget/world.ts';
import { testCsr } from '../../ca/support.ts';
import { testSigner } from '../../support/world.ts';
import { Violation } from '../violation.ts';
import type { Cluster } from './cluster.ts';

/** Uses a service through one host. @throws if it does not work. */
type Service = (host: Host) => Promise<unknown>;

const TIMEOUT = { timeoutMs: 5_000 };

const KEYS = [
  { name: 'release', suite: 'ed25519' },
  { name: 'wallet', suite: 'ecdsa-secp256k1' },
  { name: 'secrets', suite: 'tdh2' },
  { name: 'tls', suite: 'ed25519', names: ['*.lab'] },
] as const;

const roleOf = ({ node, peerId }: Host) => node.roster.view.members.get(peerId)?.role;

/** The fields of a request for a 2-of-n key on these hosts. */
function heldBy(holders: readonly Host[]): object {
  const roles = [...Map.groupBy(holders, roleOf)].map(([role, { length }]) => [role, length]);
  const participants = holders.map(({ peerId }) => peerId);
  return { threshold: 2, participants, composition: Object.fromEntries(roles) };
}

/** A change returns when one host has its entry, but both endorsers need the newest. */
const catchUp = ({ node: { roster } }: Host, { node: source }: Host): Promise<number> =>
  roster.extend(entriesFrom(source.roster.chain, roster.view.epoch + 1));

export class Services {
  readonly #cluster: Cluster;
  readonly #written: string[] = [];
  readonly #recoveryKeys = new Map<PeerId, RecoveryKey>();
  #count = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Creates 2-of-n keys, a CA and an access list. */
  async setUp(holders: readonly Host[], isProtected: boolean): Promise<void> {
    const cluster = this.#cluster;
    const { ada, hosts } = cluster;
    if (isProtected) {
      const list = holders.map(({ peerId: host }) => {
        const key = RecoveryKey.generate(systemRandom);
        this.#recoveryKeys.set(host, key);
        return { host, recipient: key.recipient, passKey: key.passKey };
      });
      for (const host of holders) await host.call('POST', '/v1/recovery', { hosts: list });
    }
    for (const key of KEYS) {
      const path = 'names' in key ? '/v1/ca' : '/v1/keys';
      // Some kinds of key need persistent holders.
      const parties = holders.filter(
        (host) => key.name === 'release' || roleOf(host) === 'persistent',
      );
      await cluster.until(`creating ${key.name}`, () =>
        ada.call('POST', path, { ...key, ...heldBy(parties) }),
      );
    }
    await cluster.until('all hosts have the keys', () =>
      holders.every(({ node }) => node.party.keys().length === KEYS.length),
    );
    const { clusterId } = ada.node.roster.view;
    const list = encodeSignedList(firstList([admin('admin')], { clusterId })).toBase64();
    for (const host of hosts) await host.call('POST', '/v1/access/init', { list });
  }

  /** The services that need only the honest hosts. */
  readonly essential: Readonly<Record<string, Service>> = {
    election: async (host) => {
      const { ada, ben } = this.#cluster;
      const to = ada.node.leadership.election.isLeader ? ben : ada;
      const { election } = host.node.leadership;
      await election.transfer(to.peerId, { force: true });
    },
    'roster change': async (host) => {
      await this.remove(host, await this.admitSpare(host));
    },
    signing: (host) => this.#sign(host, 'release'),
    'ECDSA signing': (host) => this.#sign(host, 'wallet'),
    decryption: async (host) => {
      const plaintext = btoa(this.#unique());
      const { ciphertext } = await host.call<{ ciphertext: string }>(
        'POST',
        '/v1/keys/secrets/encrypt',
        { plaintext },
      );
      const opened = await host.call<{ plaintext: string }>('POST', '/v1/decrypt', {
        key: 'secrets',
        ciphertext,
        ...TIMEOUT,
      });
      assert.equal(opened.plaintext, plaintext);
    },
    certificates: async (host) => {
      const csr = testCsr([`host-${this.#count++}.lab`]).toBase64();
      const { serial } = await host.call<{ serial: string }>('POST', '/v1/ca/tls/certificates', {
        csr,
        ...TIMEOUT,
      });
      await host.call('POST', '/v1/ca/tls/revoke', { serials: [serial], ...TIMEOUT });
    },
    records: async (host) => {
      await this.#store(host, this.#unique(), { ifVersion: 0 });
      await this.#store(host, this.#unique().repeat(2_500));
    },
    'user list': async (via) => {
      const { ada, ben, mallory } = this.#cluster;
      // Mallory could withhold a list, and the next one would then be a fork.
      const host = via === mallory ? ben : via;
      const { current } = host.node.accessLists;
      assert(current !== undefined, 'there is no list');
      const users = [admin('admin'), user(`user-${this.#count++}`)];
      const list = signedBy(nextList([current], { users }), 'admin');
      await host.call('POST', '/v1/access', { list: encodeSignedList(list).toBase64() });
      await this.#cluster.until('the honest hosts serve the new list', () =>
        [ada, ben].every(({ node }) => node.accessLists.serving().serial === list.list.serial),
      );
    },
    'key generation': (host) => {
      const { ada, ben } = this.#cluster;
      return this.#create(host, [ada, ben]);
    },
  };

  /** The services that mallory can block by not taking part. They only provide traffic. */
  readonly cooperative: Readonly<Record<string, Service>> = {
    'key generation': (host) => this.#create(host, this.#cluster.hosts),
    refresh: (host) => host.call('POST', '/v1/keys/release/refresh', TIMEOUT),
    'change of rules': (host) =>
      host.call('POST', '/v1/keys/release/rules', {
        limits: { perMinute: 1_000 + this.#count++ },
        timeoutMs: 300,
      }),
    job: (host) => host.call('POST', '/v1/jobs', { kind: 'index', subject: this.#address() }),
    channel: (host) => host.call('POST', '/v1/channels/publish', { channel: 'news', message: 'a' }),
  };

  /** Gives a host on the recovery list a pass, with which it can receive protected shares. */
  unlock({ node, peerId: host }: Host): Promise<void> {
    const { clusterId } = node.roster.view;
    const context = { clusterId, host, nowMs: this.#cluster.clock.wallMs() };
    const { pass, oneTimeSecret } = issuePass(this.#recoveryKeys.get(host)!, context, systemRandom);
    return node.party.protection.unlock(pass, oneTimeSecret);
  }

  /** Admits a member that never runs. */
  async admitSpare(host: Host): Promise<PeerId> {
    const { peerId: peer } = await testSigner(this.#unique());
    await this.commit(host, { kind: 'admit', peer, role: 'persistent', noVoter: false });
    return peer;
  }

  /** Makes a change through a host's election, with the endorsements of both honest hosts. */
  async commit(host: Host, change: Change): Promise<void> {
    const { ada, ben } = this.#cluster;
    await catchUp(host, host === ada ? ben : ada);
    await host.node.leadership.election.propose(change, undefined, this.endorse(host, { change }));
  }

  /** The honest hosts' endorsements of a change that follows the host's newest entry. */
  endorse(host: Host, proposal: Omit<Proposal, 'prev'>): readonly Uint8Array[] {
    const { ada, ben } = this.#cluster;
    const { clusterId, head: prev } = host.node.roster.view;
    return [ada, ben].map(({ signer }) =>
      signEndorsement(clusterId, signer, { ...proposal, prev }),
    );
  }

  /** Removes a member through `host`, with the approval of the other honest host. */
  async remove(host: Host, peer: PeerId): Promise<void> {
    const { ada, ben } = this.#cluster;
    const other = host === ada ? ben : ada;
    await catchUp(other, host);
    await approve(other, 'remove', peer);
    if (host.node.roster.view.members.has(peer))
      await host.call('POST', '/v1/roster/remove', { peer, force: true });
  }

  /**
   * Reads every listing and report of the API, which show what peers have claimed.
   * @throws a violation if one fails with INTERNAL.
   */
  async readAll({ dir }: Host): Promise<void> {
    const socketPath = join(dir, 'control.sock');
    const get = async (path: string): Promise<string> => {
      const { status, text } = await http({ socketPath, method: 'GET', path });
      if (status === 500) throw new Violation('ANSWER', `GET ${path}: ${text}`);
      return text;
    };
    const sessions = new Set((await get('/v1/sessions')).match(/(?<=Id":")[0-9a-f]{64}/g));
    const pathsOf = (path: string): readonly string[] => {
      const withAny = (values: readonly string[]) => values.map((one) => path.replace(/:\w+/, one));
      if (/:(name|key)/.test(path)) return withAny(KEYS.map(({ name }) => name));
      if (path.includes(':id')) return withAny([...sessions].slice(0, 32));
      if (!path.startsWith('/v1/records/')) return [path];
      const withAddress = (address: string) => `${path}?${new URLSearchParams({ address })}`;
      return [path, ...this.#written.slice(0, 4).map(withAddress)];
    };
    const routes = ALL_ROUTES.filter(({ name }) => name.startsWith('GET /v1/'));
    const reads = routes.map(async ({ path }) => {
      for (const one of pathsOf(path)) await get(one);
    });
    await this.#cluster.patiently('reading the API', Promise.all(reads));
  }

  #unique(): string {
    return hex(this.#count++);
  }

  #address(): string {
    return `ucxl://shared:notes@lab:messages/page-${this.#count++}`;
  }

  #create(host: Host, holders: readonly Host[]): Promise<unknown> {
    const key = { name: `key-${this.#count++}`, suite: 'ed25519', ...heldBy(holders) };
    return host.call('POST', '/v1/keys', { ...key, guard: null, ...TIMEOUT });
  }

  async #sign(host: Host, key: string): Promise<void> {
    const message = this.#unique();
    const { signature } = await host.call<{ signature: string }>('POST', '/v1/sign', {
      key,
      message,
      ...TIMEOUT,
    });
    const verdict = await host.call<{ valid: boolean }>('POST', `/v1/keys/${key}/verify`, {
      message,
      signature,
    });
    assert.equal(verdict.valid, true);
  }

  /** Writes a record, and reads it on an honest host other than the writer. */
  async #store(host: Host, bytes: string, options: object = {}): Promise<void> {
    const { ada, ben } = this.#cluster;
    const address = this.#address();
    await host.call('POST', '/v1/records/put', { address, bytes, encoding: 'hex', ...options });
    this.#written.push(address);
    const path = `/v1/records/get?${new URLSearchParams({ address })}`;
    const reader = host === ada ? ben : ada;
    const { response } = await reader.call<{ response: { data: { bytes: string } } }>('GET', path);
    assert(response.data.bytes === bytes, 'the record has different content');
  }
}
