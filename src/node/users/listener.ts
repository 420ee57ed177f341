/**
 * Serves the API on the peer port once this host has an access list or a managed CA that clients
 * need to reach, if `BZZZ_HTTP_LISTEN` is `auto`. It opens no socket of its own, so it is
 * reachable exactly where libp2p is.
 * @module
 */
import type { AccessLists } from '../../access/replication/service.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import type { Env } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { Timer } from '../../base/task.ts';
import { sentenceOf, type Warning, warning } from '../../base/warning.ts';
import type { Authorities } from '../../ca/service/authorities.ts';
import type { Authority } from '../../ca/service/authority.ts';

const RETRY_MS = 30_000;

interface Deps extends Pick<Env, 'clock' | 'log'> {
  readonly lists: Pick<AccessLists, 'current' | 'onChange' | 'announce'>;
  readonly authorities: Pick<Authorities, 'list' | 'onChange'>;
  readonly isListening: () => boolean;
  /** Undefined unless `BZZZ_HTTP_LISTEN` is `auto`. */
  readonly listen: (() => Promise<void>) | undefined;
  /** Called when the TLS key may have been created. */
  readonly onListening: () => void;
}

const hasClients = ({ state: { key } }: Authority): boolean =>
  key.ca.kind === 'ssh' || key.ca.url !== undefined;

export class UserListener {
  readonly #deps: Deps;
  readonly #queue = new SerialQueue();
  readonly #retry: Timer;
  #warning: Warning | undefined;
  #logged: string | undefined;
  #isRunning = false;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#retry = new Timer(deps.clock);
    deps.lists.onChange(() => void this.update());
    deps.authorities.onChange((_, change) => {
      if (change === 'key') void this.update();
    });
  }

  /** Warnings for `bzzz status` and `bzzz access init`. */
  get warnings(): readonly Warning[] {
    return this.#warning === undefined ? [] : [this.#warning];
  }

  /** Call it once libp2p listens, because the certificate names its addresses. */
  start(): Promise<void> {
    this.#isRunning = true;
    return this.update();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#queue.idle();
    this.#retry.clear();
  }

  /** Starts listening if necessary. A failure becomes a warning, because peers still need this host. */
  update(): Promise<void> {
    const { lists, authorities, isListening, listen, onListening } = this.#deps;
    return this.#queue.run(async () => {
      if (!this.#isRunning || isListening()) return;
      const isForCa = listen !== undefined && authorities.list().some(hasClients);
      if (lists.current === undefined && !isForCa) return;
      if (listen === undefined)
        return this.#warn('BZZZ_HTTP_LISTEN is off', 'remove that setting, and restart the daemon');
      try {
        await listen();
      } catch (thrown) {
        this.#retry.set(RETRY_MS, () => void this.update());
        const hint = thrown instanceof BzzzError ? thrown.hint : undefined;
        return this.#warn(errorText(thrown), hint ?? 'fix the cause; the daemon keeps trying');
      }
      this.#warning = undefined;
      lists.announce();
      onListening();
    });
  }

  #warn(reason: string, remedy: string): void {
    const effect = this.#deps.lists.current
      ? 'users cannot log in to this host'
      : 'this host cannot serve the clients of its CAs';
    this.#warning = warning('user-listener', `${effect}: ${reason}`, remedy);
    const line = sentenceOf(this.#warning);
    if (line !== this.#logged) this.#deps.log.warn({}, line);
    this.#logged = line;
  }
}
