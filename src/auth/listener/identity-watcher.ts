/**
 * Holds the current TLS key and certificate. If the operator supplied them, the files are polled so
 * that a renewed certificate takes effect without a restart.
 * @module
 */
import { coarseClock } from '../../base/coarse-clock.ts';
import { errorText } from '../../base/errors.ts';
import type { Env } from '../../base/ports.ts';
import { every } from '../../base/task.ts';
import { type Warning, warning } from '../../base/warning.ts';
import { loadTlsIdentity, type TlsFiles, type TlsIdentity } from './tls-identity.ts';

type IdentityDeps = Pick<Env, 'clock' | 'log'>;

const POLL_MS = 60_000;
const DAY_MS = 86_400_000;
/**
 * The expiry warning starts when this fraction of the certificate's validity is left, but at most
 * 14 days before expiry. Tools that renew certificates automatically do so much earlier.
 */
const WARN_FRACTION = 1 / 6;
const WARN_MS = 14 * DAY_MS;

/** Lives as long as the process, and is never stopped. */
export class TlsIdentityWatcher {
  readonly #files: TlsFiles;
  readonly #deps: IdentityDeps;
  #current: TlsIdentity;
  /** Why the latest files could not be loaded. */
  #failure: string | undefined;

  private constructor(files: TlsFiles, current: TlsIdentity, deps: IdentityDeps) {
    this.#files = files;
    this.#current = current;
    this.#deps = deps;
    // A self-generated identity never changes, so it needs no polling.
    if (current.valid !== undefined)
      every(coarseClock(deps.clock), POLL_MS, () => void this.#reload());
  }

  /** @throws the errors of `loadTlsIdentity`. */
  static async open(files: TlsFiles, deps: IdentityDeps): Promise<TlsIdentityWatcher> {
    return new TlsIdentityWatcher(files, await loadTlsIdentity(files), deps);
  }

  get current(): TlsIdentity {
    return this.#current;
  }

  /** Warnings for `bzzz status`: unreadable files, or a certificate that is about to expire. */
  get warnings(): readonly Warning[] {
    const remedy = 'check the files that BZZZ_HTTP_CERT and BZZZ_HTTP_KEY point to';
    const out = this.#failure === undefined ? [] : [warning('tls-reload', this.#failure, remedy)];
    const { valid } = this.#current;
    if (valid === undefined) return out;
    const left = valid.toMs - this.#deps.clock.wallMs();
    if (left > Math.min(WARN_MS, WARN_FRACTION * (valid.toMs - valid.fromMs))) return out;
    const verb = left > 0 ? 'expires' : 'expired';
    const day = new Date(valid.toMs).toISOString().slice(0, 10);
    const text = `the certificate in BZZZ_HTTP_CERT ${verb} on ${day}`;
    return [...out, warning('tls-expiry', text, 'renew the certificate')];
  }

  /** Reads `http.key` again. A restore may replace it while the daemon waits to be set up. */
  async reloadOwnKey(source: TlsFiles['source']): Promise<void> {
    if (this.#files.key !== undefined) return;
    this.#current = await loadTlsIdentity({ ...this.#files, source });
  }

  async #reload(): Promise<void> {
    const { log } = this.#deps;
    const before = this.#current;
    try {
      const read = await loadTlsIdentity(this.#files);
      this.#failure = undefined;
      if (read.authority === before.authority && read.key === before.key) return;
      this.#current = read;
      if (read.pin === before.pin)
        log.info({}, 'loaded the renewed certificate from BZZZ_HTTP_CERT');
      else {
        const hint = 'create new tokens, and configure certificate renewal to reuse the key';
        log.warn(
          { hint },
          'the key in BZZZ_HTTP_KEY has changed; clients with older tokens will reject this host',
        );
      }
    } catch (thrown) {
      const failure = `failed to reload the TLS certificate and kept the previous one: ${errorText(thrown)}`;
      if (failure !== this.#failure) log.warn({}, failure);
      this.#failure = failure;
    }
  }
}
