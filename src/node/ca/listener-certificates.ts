/**
 * Obtains and renews the certificates with which this host serves the URLs of managed CAs. They
 * certify the listener's existing key, so clients that pin that key are not affected.
 * @module
 */

import { createPublicKey } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { createSecureContext, type SecureContext } from 'node:tls';
import type { HostNames } from '../../auth/listener/host-names.ts';
import type { CaSites } from '../../auth/listener/listener.ts';
import type { TlsIdentity } from '../../auth/listener/tls-identity.ts';
import { backoff } from '../../base/backoff.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { errorText } from '../../base/errors.ts';
import type { Env, KeyValue } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { Authorities } from '../../ca/service/authorities.ts';
import type { Authority } from '../../ca/service/authority.ts';
import { HOUR_MS, MINUTE_MS } from '../../ca/types.ts';
import { pemChain, readSignedCertificate, type SignedCertificate } from '../../ca/x509/pem.ts';
import { newSerial } from '../../ca/x509/serial.ts';
import {
  isX509Key,
  listenerMessage,
  listenerValidity,
  urlHostOf,
  type X509Key,
} from '../../ca/x509/templates.ts';
import { readCertificate } from '../../formats/x509-cert.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';

interface Deps extends Env {
  readonly self: PeerId;
  /** Stores the key id of the CA to which each name belongs. */
  readonly kv: KeyValue;
  readonly authorities: Pick<Authorities, 'list' | 'onChange'>;
  /** Undefined while this host has no listener. */
  readonly access: () =>
    | { readonly names: Pick<HostNames, 'has'>; readonly identity: () => TlsIdentity }
    | undefined;
}

const SIGNING = { claim: { kind: 'listener' }, timeoutMs: 30_000 } as const;
/** Retries use the same message until it is this old, so that they add no inventory rows. */
const DRAFT_MS = 30 * MINUTE_MS;

const nameOf = ({ state: { key } }: Authority): string | undefined =>
  isX509Key(key) && !key.isRetired ? urlHostOf(key) : undefined;

/** Gives each name to the first CA that has it, for as long as that CA keeps it. */
export class ListenerCertificates implements CaSites {
  readonly #deps: Deps;
  readonly #sites = new Map<string, Site>();
  readonly #queue = new SerialQueue();
  #isRunning = false;

  constructor(deps: Deps) {
    this.#deps = deps;
    deps.authorities.onChange((authority, change) => {
      if (change === 'key') void this.update();
      else if (change !== 'inventory') this.#sites.get(nameOf(authority) ?? '')?.task.wake();
    });
  }

  get names(): readonly string[] {
    return [...this.#sites.keys()];
  }

  async contextFor(name: string): Promise<SecureContext | undefined> {
    return this.#sites.get(name)?.context();
  }

  ownerOf(name: string): KeyId | undefined {
    return this.#sites.get(name)?.authority.state.key.keyId;
  }

  /** Why this host cannot obtain its certificate from a CA. */
  problemOf(keyId: KeyId): string | undefined {
    const site = this.#siteOf(keyId);
    if (site === undefined || site.authority.state.key.keyId === keyId) return site?.problem;
    return `CA ${site.authority.state.key.name} already uses the name ${site.name}`;
  }

  /** Wakes the CA's task, and waits for its attempt. It never rejects. */
  async ensure(keyId: KeyId): Promise<void> {
    await this.update();
    await setImmediate();
    await this.#siteOf(keyId)?.attempt;
  }

  start(): Promise<void> {
    this.#isRunning = true;
    return this.update();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#queue.idle();
    await Promise.all([...this.#sites.values()].map(({ task }) => task.stop()));
  }

  /** Call it when the listener starts or a key is forgotten. It never rejects. */
  update(): Promise<void> {
    return this.#queue
      .run(async () => (this.#isRunning ? this.#assignNames() : undefined))
      .catch((error: unknown) => {
        this.#deps.log.error({ error: errorText(error) }, "failed to store the CAs' host names");
      });
  }

  #siteOf(keyId: KeyId): Site | undefined {
    const authority = this.#deps.authorities.list().find(({ state }) => state.key.keyId === keyId);
    return authority && this.#sites.get(nameOf(authority) ?? '');
  }

  async #assignNames(): Promise<void> {
    const { kv, authorities } = this.#deps;
    const wanted = Map.groupBy(authorities.list(), nameOf);
    for (const [name, { authority, task }] of this.#sites) {
      if (wanted.get(name)?.includes(authority)) task.wake();
      else {
        this.#sites.delete(name);
        await task.stop();
        await kv.del(name, { retry: true });
      }
    }
    const idOf = ({ state }: Authority): Uint8Array => utf8Bytes(state.key.keyId);
    for (const [name, candidates] of wanted) {
      if (name === undefined || this.#sites.has(name)) continue;
      // The order is stored, because a key's creator chooses its creation time.
      const stored = await kv.get(name);
      const earlier = stored && candidates.find((one) => equalBytes(idOf(one), stored));
      const owner = earlier ?? candidates[0];
      if (owner === undefined) continue;
      const site = new Site(name, owner, this.#deps);
      this.#sites.set(name, site);
      site.task.start();
      if (earlier === undefined) await kv.put(name, idOf(owner), { sync: true, retry: true });
    }
  }
}

/** The certificate for one name. Each has its own task, so a CA that cannot sign delays no other. */
class Site {
  readonly name: string;
  readonly authority: Authority;
  readonly task: Task;
  problem: string | undefined;
  attempt: Promise<void> | undefined;
  readonly #deps: Deps;
  #served: { readonly context: SecureContext; readonly pin: string } | undefined;
  #draft: Uint8Array | undefined;

  constructor(name: string, authority: Authority, deps: Deps) {
    this.name = name;
    this.authority = authority;
    this.#deps = deps;
    this.task = new Task(deps.clock, (context) => this.#keepCurrent(context));
  }

  async context(): Promise<SecureContext | undefined> {
    const access = this.#deps.access();
    if (access === undefined || access.names.has(this.name)) return undefined;
    if (this.#served !== undefined && this.#served.pin !== access.identity().pin) {
      this.#served = undefined;
      this.task.wake();
    }
    // A client that connects right after `cert init` waits for the first certificate.
    if (this.#served === undefined && this.problem === undefined) await this.attempt;
    return this.#served?.context;
  }

  async #keepCurrent({ wait, signal }: TaskContext): Promise<void> {
    let failures = 0;
    do {
      this.attempt = this.#refresh(signal).then(
        (problem) => {
          this.problem = problem;
          failures = 0;
        },
        (thrown: unknown) => {
          this.problem = errorText(thrown);
          if (failures++ > 0 || signal.aborted) return;
          const fields = { hostName: this.name, error: this.problem };
          this.#deps.log.warn(fields, "failed to obtain a certificate for the CA's URL; retrying");
        },
      );
      await this.attempt;
    } while (await wait(failures === 0 ? HOUR_MS : backoff(failures, 250, 5 * MINUTE_MS)));
  }

  /** @returns a problem that no retry can solve. @throws the errors of signing. */
  async #refresh(signal: AbortSignal): Promise<string | undefined> {
    const { self, clock } = this.#deps;
    const { key, chain } = this.authority.state;
    const access = this.#deps.access();
    const mayRequest = key.requesters.includes(self) || isHolder(key, self);
    if (!mayRequest || !isX509Key(key) || chain === undefined) return undefined;
    if (nameOf(this.authority) !== this.name) return undefined;
    if (access === undefined) return 'the HTTP listener is off (BZZZ_HTTP_LISTEN)';
    const identity = access.identity();
    // The operator's own certificate serves the URL.
    if (identity.names?.includes(this.name)) return undefined;
    if (access.names.has(this.name))
      return `${this.name} is one of this host's own names, which keep their certificate`;
    const publicKey = createPublicKey(identity.key).export({ type: 'spki', format: 'der' });
    const serve = (leaf: Uint8Array) => {
      const cert = pemChain([leaf, ...chain.certificates]);
      return { context: createSecureContext({ cert, key: identity.key }), pin: identity.pin };
    };
    const wallMs = clock.wallMs();
    const stored = await this.#findStored(key, publicKey, wallMs);
    this.#served = stored && serve(stored.encoded);
    if (stored !== undefined && wallMs < (stored.from + stored.until) / 2) return undefined;
    const message = this.#message(key, publicKey, wallMs);
    this.#served = serve(await this.authority.issue(message, SIGNING, signal));
    return undefined;
  }

  #message(key: X509Key, publicKey: Uint8Array, wallMs: number): Uint8Array {
    const { format, lists } = this.authority.state;
    const draft = this.#draft;
    const leaf = draft && format.readLeaf(draft);
    const isRecent = leaf && leaf.from <= wallMs && wallMs < leaf.from + DRAFT_MS;
    if (draft && isRecent && !lists.state.entries.has(leaf.serial) && isFor(draft, key, publicKey))
      return draft;
    const serial = newSerial(this.#deps.random);
    this.#draft = listenerMessage(key, { ...listenerValidity(wallMs), serial, publicKey });
    return this.#draft;
  }

  /** The valid certificate in the inventory that lasts longest. */
  async #findStored(
    key: X509Key,
    publicKey: Uint8Array,
    wallMs: number,
  ): Promise<SignedCertificate | undefined> {
    const { inventory, lists } = this.authority.state;
    const candidates = inventory
      .entries()
      .filter(({ source, via }) => source === 'listener' && via === this.#deps.self)
      .filter(({ from, until }) => from <= wallMs && wallMs < until)
      .filter(({ serial }) => !lists.state.entries.has(serial));
    for (const { id } of candidates.sort((a, b) => b.until - a.until)) {
      const certificate = readSignedCertificate((await inventory.read(id))?.certificate);
      if (certificate && isFor(certificate.body, key, publicKey)) return certificate;
    }
    return undefined;
  }
}

/** Whether a message has this public key, and the name and CRL URL that follow from the CA's URL. */
function isFor(message: Uint8Array, key: X509Key, publicKey: Uint8Array): boolean {
  const fields = readCertificate(message);
  return (
    fields !== undefined && equalBytes(listenerMessage(key, { ...fields, publicKey }), message)
  );
}
