/**
 * Keeps the TLS identity that is in force. An operator's certificate is renewed while the daemon
 * runs, so its files are read again and again.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { loadTlsIdentity, type TlsFiles, type TlsIdentity } from './tls-identity.ts';

export interface IdentityDeps {
  readonly clock: Clock;
  readonly log: Logger;
}

const READ_MS = 60_000;
const DAY_MS = 86_400_000;
/** Of the time that a certificate is valid. Those who renew it have long done so by then. */
const LAST_PART = 1 / 6;
const LAST_MS = 14 * DAY_MS;

/** One host's identity, as long as the process lives. */
export class IdentityWatch {
  readonly #files: TlsFiles;
  readonly #deps: IdentityDeps;
  #current: TlsIdentity;
  /** Why the newest files are not in use. */
  #trouble: string | undefined;

  private constructor(files: TlsFiles, current: TlsIdentity, deps: IdentityDeps) {
    this.#files = files;
    this.#current = current;
    this.#deps = deps;
    // What this host made itself changes by nobody else.
    if (current.valid !== undefined) this.#readLater();
  }

  /** @throws as `loadTlsIdentity`. */
  static async open(files: TlsFiles, deps: IdentityDeps): Promise<IdentityWatch> {
    return new IdentityWatch(files, await loadTlsIdentity(files), deps);
  }

  get current(): TlsIdentity {
    return this.#current;
  }

  /** What the operator should know. */
  get warnings(): readonly string[] {
    const out = this.#trouble === undefined ? [] : [this.#trouble];
    const { valid } = this.#current;
    if (valid === undefined) return out;
    const left = valid.toMs - this.#deps.clock.wallMs();
    if (left > Math.min(LAST_MS, LAST_PART * (valid.toMs - valid.fromMs))) return out;
    const verb = left > 0 ? 'ends' : 'ended';
    const day = new Date(valid.toMs).toISOString().slice(0, 10);
    return [...out, `the certificate of BZZZ_HTTP_CERT ${verb} on ${day}: renew the file`];
  }

  #readLater(): void {
    this.#deps.clock.after(READ_MS, () => {
      this.#readLater();
      void this.#read();
    });
  }

  async #read(): Promise<void> {
    const { log } = this.#deps;
    const before = this.#current;
    try {
      const read = await loadTlsIdentity(this.#files);
      this.#trouble = undefined;
      if (read.authority === before.authority && read.key === before.key) return;
      this.#current = read;
      if (read.pin === before.pin) log.info({}, 'the certificate of BZZZ_HTTP_CERT is renewed');
      else {
        const hint = 'make new tokens, and let renewals keep the key';
        log.warn({ hint }, 'BZZZ_HTTP_KEY has a new key: earlier tokens do not know it');
      }
    } catch (thrown) {
      const trouble = `the certificate before stays in use: ${errorText(thrown)}`;
      if (trouble !== this.#trouble) log.warn({}, trouble);
      this.#trouble = trouble;
    }
  }
}
