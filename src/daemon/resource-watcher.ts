/**
 * Reports files and listen addresses that disappear while the daemon runs. The daemon has its keys
 * and settings in memory, so without a warning, their loss would be noticed only when the next start
 * fails. It never writes them again, because an operator may have deleted a secret on purpose.
 * @module
 */
import { stat } from 'node:fs/promises';
import { coarseClock } from '../base/coarse-clock.ts';
import { systemCode } from '../base/errors.ts';
import type { Env } from '../base/ports.ts';
import { Task } from '../base/task.ts';
import { type Warning, warning } from '../base/warning.ts';
import type { Config } from '../config/config.ts';
import { agentPath } from '../frontends/ssh-agent/sockets.ts';
import { dataDirPaths } from '../storage/datadir.ts';
import { formatFile } from '../storage/format.ts';
import { hasAddress } from '../system/own-address.ts';

const POLL_MS = 5_000;
/** The interval while something is missing. */
const URGENT_POLL_MS = 2_000;
/** One check can fall between a file's removal and its replacement. */
const CHECKS_TO_CONFIRM = 2;

interface Resource {
  readonly name: string;
  readonly warning: Warning;
  /** @returns undefined if that cannot be determined. */
  exists(): Promise<boolean | undefined>;
}

const fileExists = (path: string): Promise<boolean | undefined> =>
  stat(path).then(
    () => true,
    (thrown: unknown) => (['ENOENT', 'ENOTDIR'].includes(systemCode(thrown)) ? false : undefined),
  );

function files(paths: readonly (string | undefined)[], remedy: string): readonly Resource[] {
  return [...new Set(paths)]
    .filter((path) => path !== undefined)
    .map((name) => ({
      name,
      warning: warning('file-missing', `${name} was removed while the daemon was running`, remedy),
      exists: () => fileExists(name),
    }));
}

const listenAddress = (name: string): Resource => ({
  name,
  warning: warning(
    'address-missing',
    `the listen address ${name} is no longer assigned to this host`,
    'restore the address, or set BZZZ_LISTEN to one that `ip addr` lists and restart the daemon',
  ),
  exists: () => hasAddress(name),
});

const PERMANENT_ADDRESS = /^\/ip[46]\/(?:0\.0\.0\.0|127\.[\d.]+|::1?)\//;

function resourcesOf(config: Config): readonly Resource[] {
  const { identityKey, genesis, shareKey, httpKey, db } = dataDirPaths(config.dataDir);
  const secrets = [identityKey, config.keyPassphraseFile ?? shareKey, config.httpKey ?? httpKey];
  const sockets = [config.controlSocket, config.groupSocket].filter((path) => path !== 'off');
  return [
    ...files(
      [...secrets, config.httpCertificate, config.configFile, genesis, formatFile(db)],
      'put the file back before the daemon restarts',
    ),
    ...files(
      [...sockets, ...sockets.map(agentPath)],
      'make sure that its directory exists and is writable, so that the daemon can recreate the socket',
    ),
    ...config.listen.filter((address) => !PERMANENT_ADDRESS.test(address)).map(listenAddress),
  ];
}

/** A resource counts as missing only if an earlier check has found it. */
export class ResourceWatcher {
  readonly #resources: readonly Resource[];
  readonly #log: Env['log'];
  readonly #task: Task;
  /** For each resource that has existed, the number of checks since it was last found. */
  readonly #misses = new Map<string, number>();

  constructor(config: Config, { clock, log }: Pick<Env, 'clock' | 'log'>) {
    this.#resources = resourcesOf(config);
    this.#log = log;
    this.#task = new Task(coarseClock(clock), async ({ sleep }) => {
      do await this.check();
      while (await sleep(Math.max(...this.#misses.values()) > 0 ? URGENT_POLL_MS : POLL_MS));
    });
  }

  start(): void {
    this.#task.start();
  }

  /** Does not wait for a running check, because a network file system may hang. */
  stop(): void {
    void this.#task.stop();
  }

  warnings(): readonly Warning[] {
    return this.#resources
      .filter(({ name }) => (this.#misses.get(name) ?? 0) >= CHECKS_TO_CONFIRM)
      .map((resource) => resource.warning);
  }

  /** Checks one resource at a time, so that a hung disk blocks only one worker thread. */
  async check(): Promise<void> {
    for (const { name, warning, exists } of this.#resources) {
      const isPresent = await exists();
      const misses = this.#misses.get(name);
      if (isPresent) {
        if ((misses ?? 0) >= CHECKS_TO_CONFIRM) this.#log.info({}, `${name} is available again`);
        this.#misses.set(name, 0);
      } else if (isPresent === false && misses !== undefined) {
        this.#misses.set(name, misses + 1);
        if (misses + 1 === CHECKS_TO_CONFIRM)
          this.#log.warn({ hint: warning.remedy }, warning.text);
      }
    }
  }
}
