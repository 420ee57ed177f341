/**
 * Retirements of keys, between hosts. What operators agreed to stands in the key's certificate
 * (changes/desk.ts). Hosts of the first release cannot read that: they get a statement that one
 * authorised host signs, and send such statements themselves. Here a statement of one host alone
 * retires no key; it only asks this host's operator.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import {
  mayRetire,
  openRetirement,
  retirementKeyId,
  signRetirement,
} from '../certificate/retirement.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import { TOPICS } from '../runtime/wire.ts';

/** Statements of single hosts that are remembered. */
const STATEMENTS = 4_096;

type RetirementDeps = Pick<
  PartyDeps,
  'direct' | 'tags' | 'roster' | 'keyring' | 'signer' | 'clock' | 'logger' | 'emit'
>;

/** Sends and receives the statements of single hosts. */
export class Retirements {
  readonly #deps: RetirementDeps;
  readonly #clusterId: ClusterId;
  readonly #ask: (entry: KeyEntry, by: PeerId) => Promise<unknown>;
  readonly #reported = new Set<KeyId>();
  /** Their times, by key and author: hosts of the first release repeat theirs for ever. */
  readonly #received = new BoundedMap<string, number>(STATEMENTS);

  /** @param ask asks this host's operator whether a key shall be retired. */
  constructor(
    deps: RetirementDeps,
    clusterId: ClusterId,
    ask: (entry: KeyEntry, by: PeerId) => Promise<unknown>,
  ) {
    this.#deps = deps;
    this.#clusterId = clusterId;
    this.#ask = ask;
  }

  start(): void {
    this.#deps.direct.handle(TOPICS.retire, async (_from, bytes) => {
      await this.receive(bytes);
      return undefined;
    });
  }

  /** The statement of one host. @throws BAD_MESSAGE or NOT_A_MEMBER unless its author may ask. */
  async receive(envelope: Uint8Array): Promise<void> {
    const entry = this.#deps.keyring.byId(retirementKeyId(envelope, this.#clusterId));
    // A node without the certificate learns both when it asks for certificates.
    if (entry === undefined || entry.retirement !== undefined) return;
    const { by, timeMs } = openRetirement(envelope, entry, this.#clusterId);
    if (!this.#deps.roster().members.has(by)) {
      throw new BzzzError('NOT_A_MEMBER', `${by} is no member: it retires no key`);
    }
    const name = `${entry.key.keyId}/${by}`;
    if (timeMs <= (this.#received.get(name) ?? -1)) return;
    await this.#ask(entry, by);
    this.#received.set(name, timeMs);
  }

  /** Logs the retirement of a key once; does nothing for a key in use. */
  report({ key: { keyId, name }, retirement }: KeyEntry): void {
    if (retirement === undefined || this.#reported.has(keyId)) return;
    this.#reported.add(keyId);
    const { by } = retirement;
    this.#deps.logger.warn({ keyId, name, by }, 'a key was retired');
    this.#deps.emit('key.retired', { keyId, name, by });
  }

  /** Sends hosts of the first release the retirement of a key, if this host may sign it. */
  async sendToOldHosts(entry: KeyEntry): Promise<void> {
    const { keyring, clock, signer, direct, tags, logger } = this.#deps;
    if (entry.retirement === undefined || !mayRetire(entry, signer.peerId)) return;
    const envelope = signRetirement(entry, clock.wallMs(), this.#clusterId, signer);
    await keyring.addRetirementStatement(entry.key.keyId, envelope);
    for (const peer of direct.connected()) {
      if (tags.supports(peer, 'keys/2')) continue;
      direct.send(peer, TOPICS.retire, envelope).catch((error: unknown) => {
        const { code } = toBzzzError(error);
        logger.debug({ peer, code }, 'a retirement was not heard; it is learned on connect');
      });
    }
  }
}
