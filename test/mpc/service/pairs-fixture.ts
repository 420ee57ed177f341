/**
 * Test fixture for pairs.test.ts: four hosts with an access list, and one 2-of-3 key. It keeps its own
 * record of the key's holders, public key and controls, and judges the hosts by that record.
 */

import { createHash } from 'node:crypto';
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import { p256 } from '@noble/curves/nist.js';
import { schnorr } from '@noble/curves/secp256k1.js';
import { Decrypter, Encrypter } from 'age-encryption';
import { expect, onTestFinished } from 'vitest';
import { nextList } from '../../../src/access/list.ts';
import type { Subject } from '../../../src/access/statements.ts';
import { fromHex, sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { derivePublicKey } from '../../../src/client/wallets/addresses.ts';
import { ageIdentity, ageRecipient } from '../../../src/formats/age-key.ts';
import { key as keySchema } from '../../../src/mpc/api/responses.ts';
import { keyToJson, publicToJson } from '../../../src/mpc/keys/key-package.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import type { Caller } from '../../../src/mpc/protocols/decrypt/service.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import {
  isDecryptionSuite,
  isDerivationSuite,
  isFrostSuite,
} from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { inParts } from '../../dht/blocks-support.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { makeKey } from '../../threshold/keys.ts';
import { forever, restoreDisk, TestCluster, type TestNode, until } from './cluster.ts';
import { caller, decrypt, encrypt, inputOf, label, SECRET } from './decryption-fixture.ts';
import { converged, entryAt, idsOf, key } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { recover } from './recovery-fixture.ts';
import { listsOf, signedFor, withAccessLists } from './users-fixture.ts';

type Verify = (signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array) => boolean;

/** One suite of each family, with another implementation of it. Taproot also normalizes its keys. */
export const SUITES = {
  ed25519: { publicKeyOf: ed25519.getPublicKey, verify: ed25519.verify },
  'secp256k1-tr': { publicKeyOf: schnorr.getPublicKey, verify: schnorr.verify },
  tdh2: {},
  x25519: { publicKeyOf: x25519.getPublicKey },
  'ecdsa-p256': {
    publicKeyOf: p256.getPublicKey,
    verify: (signature, ...rest) => p256.verify(signature.subarray(0, 64), ...rest),
  },
} satisfies Record<string, { publicKeyOf?: (key: Uint8Array) => Uint8Array; verify?: Verify }>;
export type Suite = keyof typeof SUITES;

/** The options of `key create` that restrict a key's use. */
export interface Controls {
  readonly guard?: { readonly approvals: number };
  readonly limits?: { readonly perMinute: number };
  readonly allow?: string[];
}

type Credentials = Pick<Caller, 'requestedBy' | 'evidence' | 'collectApprovals'>;

/** A signature or decryption, which checks its own result. */
export interface Use {
  readonly subject: Subject;
  run(host: TestNode, credentials: Credentials): Promise<void>;
}

const PRIVATE_KEY = new Uint8Array(createHash('sha256').update('pairs').digest());
const JWT = utf8Bytes(
  [{ alg: 'EdDSA' }, { sub: 'dev' }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.'),
);
const WAIT_MS = 30_000;
const FIRST_LIST = firstList([admin('root')]);

export const refusalOf = (attempt: Promise<unknown>): Promise<unknown> =>
  attempt.then(
    () => 'accepted',
    (thrown: unknown) => toBzzzError(thrown).details.rule ?? thrown,
  );

export class KeyWorld {
  readonly cluster: TestCluster;
  readonly suite: Suite;
  controls: Controls;
  /** The last one is the holder whose share is the newest. */
  holders: readonly [TestNode, TestNode, TestNode];
  spare: TestNode;
  publicKey: Uint8Array = new Uint8Array();
  #recoveryKeys: Awaited<ReturnType<typeof protect>> | undefined;
  /** Encrypted when the key was new. */
  #earlyCiphertext: Use | undefined;
  #messages = 0;

  private constructor(cluster: TestCluster, suite: Suite, controls: Controls) {
    const [a, b, c, d] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
    this.cluster = cluster;
    this.suite = suite;
    this.controls = controls;
    this.holders = [a, b, c];
    this.spare = d;
  }

  static async start(suite: Suite, controls: Controls, isProtected: boolean): Promise<KeyWorld> {
    const disks = new Map<string, Map<string, Uint8Array>>();
    const cluster = await TestCluster.start(4, {
      patchDeps(name, deps) {
        disks.set(name, disks.get(name) ?? new Map());
        return withAccessLists(deps, disks.get(name));
      },
    });
    onTestFinished(() => cluster.stop());
    for (const node of cluster.nodes) listsOf(node).start();
    for (const node of cluster.nodes) await listsOf(node).install(FIRST_LIST);
    const world = new KeyWorld(cluster, suite, controls);
    if (isProtected) world.#recoveryKeys = await protect(cluster.nodes);
    return world;
  }

  /** The service on which commands run. */
  get party() {
    return this.holders[0].party;
  }

  /** The host without a share, or a holder if that host is lost. */
  get outsider(): TestNode {
    return this.spare.up ? this.spare : this.holders[1];
  }

  get #request() {
    const [participants, requesters] = [idsOf(this.holders), idsOf(this.cluster.nodes)];
    return { name: key, participants, requesters, ...this.controls };
  }

  async generate(): Promise<void> {
    await this.unlock(...this.holders);
    const request = { ...this.#request, suite: this.suite, threshold: 2 };
    await this.#adopt(fromHex((await this.party.createKey(request, forever())).publicKey));
  }

  async importPrivateKey(): Promise<void> {
    await this.unlock(...this.holders);
    const request = { ...this.#request, suite: this.suite, threshold: 2 };
    await this.party.importPrivateKey(request, new Secret(PRIVATE_KEY.slice()), forever());
    const suite = SUITES[this.suite];
    await this.#adopt('publicKeyOf' in suite ? suite.publicKeyOf(PRIVATE_KEY) : undefined);
  }

  /** Key packages exist only for FROST, so other suites get one with their own name in it. */
  async importShares(): Promise<void> {
    await this.unlock(...this.holders);
    const suite = isFrostSuite(this.suite) ? this.suite : 'ed25519';
    const frost = frostSuiteOf(suite);
    const { key: made, shares } = makeKey(frost, 2, 3, testRandom('pairs'));
    const common = { suite, verifyingKey: made.groupKey, minSigners: 2 };
    const verifyingShares = new Map(made.verifyingShares.map((bytes, i) => [i + 1, bytes]));
    const named = (json: string): string =>
      suite === this.suite ? json : json.replace(/FROST-[\w-]+/, this.suite);
    const publicKeyPackage = named(publicToJson({ ...common, verifyingShares }));
    const { allow, ...request } = this.#request;
    for (const [i, share] of shares.entries()) {
      const verifyingShare = made.verifyingShares[i]!;
      const keyPackage = named(keyToJson({ ...common, ...share, verifyingShare }));
      await this.holders[i]!.party.importKey(
        { ...request, keyPackage, publicKeyPackage },
        forever(),
      );
    }
    await this.#adopt(frost.publicKeyBytes(made.groupKey));
    if (allow) await this.party.changeRules({ key, allow }, forever());
  }

  /** Waits for a new key, and gives users their permissions for it. */
  async #adopt(publicKey: Uint8Array | undefined): Promise<void> {
    const { nodes } = this.cluster;
    this.publicKey = publicKey ?? expect.fail('the public key is unknown');
    const isKnown = ({ deps }: TestNode) => deps.keyring.byName(key).length > 0;
    await until('every host knows the key', () => nodes.every(isKnown), WAIT_MS);
    const users = [
      user('ann', { may: [`approve:${key}`] }),
      user('dev', { may: [`sign:${key}`, `decrypt:${key}`] }),
      admin('root'),
    ];
    const keys = [[key, entryAt(this.spare).key.keyId]] as const;
    const list = signedBy(nextList([FIRST_LIST], { users, keys }), 'root');
    for (const node of nodes) await listsOf(node).submit(list);
    await this.settle();
    if (isDecryptionSuite(this.suite)) this.#earlyCiphertext = await this.encrypted();
  }

  /** Waits until all running hosts agree, and the holders can use their shares. */
  async settle(epoch = 0): Promise<void> {
    const running = this.cluster.nodes.filter(({ up }) => up);
    await converged(running, epoch);
    const isRestored = (node: TestNode) => entryAt(node).isRestored;
    await until('restored hosts are confirmed', () => !running.some(isRestored), WAIT_MS);
    const isActive = ({ party }: TestNode) => party.key(key).status === 'active';
    await until('the shares are active', () => this.holders.every(isActive), WAIT_MS);
  }

  /** Gives hosts the pass that they need to receive shares of a protected key. */
  async unlock(...nodes: readonly TestNode[]): Promise<void> {
    const keys = this.#recoveryKeys;
    if (keys) for (const node of nodes) await unlock(node, keys);
  }

  /** @param change runs for each host while all of them are down. */
  async restart(nodes: readonly TestNode[], change?: (node: TestNode) => Promise<void>) {
    for (const node of nodes) {
      await listsOf(node).stop();
      await this.cluster.kill(node);
    }
    for (const node of nodes) await change?.(node);
    for (const node of nodes) await this.cluster.boot(node);
    for (const node of nodes) listsOf(node).start();
    for (const node of nodes) {
      const others = this.cluster.nodes.filter((other) => other !== node);
      await Promise.all(others.map(({ peerId }) => listsOf(node).ask(peerId)));
    }
  }

  /** Backs hosts up and restores them together. */
  restore(nodes: readonly TestNode[]): Promise<void> {
    return this.restart(nodes, async (node) => {
      restoreDisk(node, new Map(node.disk));
      await markKeysRestored(memoryKeyValue(node.disk).sub('keys'));
    });
  }

  /** Makes the spare host a holder in place of the last one. */
  async swapHolder(command: (holders: readonly TestNode[]) => Promise<unknown>): Promise<void> {
    const [a, b, leaver] = this.holders;
    const { epoch } = entryAt(a).key;
    this.holders = [a, b, this.spare];
    this.spare = leaver;
    await command(this.holders);
    await this.settle(epoch + 1);
  }

  reshare(): Promise<void> {
    return this.swapHolder(async (holders) => {
      await this.unlock(this.holders[2]);
      await this.party.changeKey({ key, participants: idsOf(holders) }, forever());
    });
  }

  /** Restores every holder, and recovers the key with two of them and the spare host. */
  async recover(): Promise<void> {
    await this.restore(this.holders);
    await this.swapHolder(async (holders) => {
      await this.unlock(...holders);
      expect((await recover(...holders)).at(-1)).toBe('done');
    });
  }

  /** Returns the public key at a path, as a client derives it from the key's first public key. */
  #publicKeyAt(path: string | undefined): Uint8Array {
    if (path === undefined) return this.publicKey;
    const chain = this.suite === 'ed25519' ? 'solana' : 'taproot';
    const root = { suite: this.suite, keyId: '00'.repeat(32), publicKey: toHex(this.publicKey) };
    return derivePublicKey(chain, root, path).publicKey;
  }

  signature(message = utf8Bytes(`message ${this.#messages++}`), path?: string): Use {
    return {
      subject: { action: 'sign', key, messageHash: sha256(message), ...(path && { path }) },
      run: async ({ party }, credentials) => {
        const body = message.length > LIMITS.signMessageBytes ? inParts(message) : message;
        const request = { key, message: body, path, fresh: false, ...credentials };
        const signature = fromHex((await party.sign(request, forever())).signature)!;
        const suite = SUITES[this.suite];
        const publicKey = this.#publicKeyAt(path);
        expect('verify' in suite && suite.verify(signature, message, publicKey)).toBe(true);
        expect(party.verify(key, message, signature, { path })).toBe(true);
      },
    };
  }

  /** Encrypts now, and returns the decryption. */
  async encrypted(): Promise<Use> {
    if (this.suite === 'x25519') return this.#ageFile();
    const ciphertext = encrypt(this.outsider);
    return {
      subject: { action: 'decrypt', label, point: inputOf(ciphertext).header.U },
      async run(host, credentials) {
        expect(await decrypt(host, ciphertext, { ...caller(), ...credentials })).toBe(SECRET);
      },
    };
  }

  async #ageFile(): Promise<Use> {
    const encrypter = new Encrypter();
    encrypter.addRecipient(ageRecipient(this.publicKey));
    const file = await encrypter.encrypt(SECRET);
    const [, ...fields] = /-> X25519 (\S+)\n(\S+)\n/.exec(Buffer.from(file).toString('latin1'))!;
    const [share, body] = fields.map((text) => new Uint8Array(Buffer.from(text, 'base64')));
    const stanza = { share: share!, body: body! };
    const identity = ageIdentity(this.publicKey);
    return {
      subject: { action: 'decrypt-age', identity, shares: [stanza.share] },
      run: async ({ party }, credentials) => {
        const by = { ...caller(), ...credentials };
        const { plaintext = null } =
          (await party.unwrapFileKey(this.publicKey, [stanza], by)) ?? {};
        const decrypter = new Decrypter();
        decrypter.addIdentity({ unwrapFileKey: () => plaintext });
        expect(await decrypter.decrypt(file, 'text')).toBe(SECRET);
      },
    };
  }

  /** What the key is for: a new signature, or the decryption of its oldest ciphertext. */
  get use(): Use {
    return this.#earlyCiphertext ?? this.signature();
  }

  /** The least that the controls require of a client. */
  credentials(host: TestNode, { subject }: Use, approvers = ['ann']): Credentials {
    const { guard } = this.controls;
    if (!guard) return { requestedBy: 'owner' };
    const { requestedBy, evidence } = signedFor(host, subject, { approvers });
    const collectApprovals = async () => evidence.approvals;
    return { requestedBy, evidence: { ...evidence, approvals: [] }, collectApprovals };
  }

  /** Makes a permitted request. */
  async perform(use: Use, host: TestNode): Promise<void> {
    await use.run(host, this.credentials(host, use));
  }

  /** Checks that each holder shows the expected key, and refuses what its controls forbid. */
  async checkControls(): Promise<void> {
    const { guard, allow } = this.controls;
    for (const host of this.holders) {
      const view = keySchema.parse(host.party.key(key));
      expect(view).toMatchObject({ publicKey: toHex(this.publicKey), threshold: 2 });
      expect([view.guard, view.allow]).toEqual([guard, allow]);
      expect(view.parties.map(({ peerId }) => peerId).sort()).toEqual(idsOf(this.holders).sort());
      const { use } = this;
      if (guard) expect(await refusalOf(use.run(host, { requestedBy: 'login dev' }))).toBe('guard');
      if (guard?.approvals)
        expect(await refusalOf(use.run(host, this.credentials(host, use, [])))).toBe('approver');
      // No verifier reads a Taproot signature as that of a token.
      if (allow && this.suite !== 'secp256k1-tr') {
        const token = this.signature(JWT);
        expect(await refusalOf(token.run(host, this.credentials(host, token)))).toBe('form');
      }
    }
  }

  /** Stops the second holder, so that the request needs the newest share. */
  async checkUsable(): Promise<void> {
    await this.cluster.kill(this.holders[1]);
    await this.perform(this.use, this.holders[2]);
    if (!isDerivationSuite(this.suite)) return;
    const [derived, host] = [this.signature(undefined, 'm/0/7'), this.holders[2]];
    // The rules of these keys name no path.
    if (!this.controls.allow) await this.perform(derived, host);
    else expect(await refusalOf(derived.run(host, this.credentials(host, derived)))).toBe('form');
  }

  /** The errors that hosts logged or reported in the background. A repair needs a lost share. */
  get faults(): readonly string[] {
    return this.cluster.nodes
      .flatMap(({ log, events }) => [...log, ...events.map((event) => JSON.stringify(event))])
      .filter((line) =>
        /^error (?!the share of key \w+ is lost)|INTERNAL|after it is wiped/.test(line),
      );
  }
}
