/**
 * Runs restored copies of a cluster's hosts inside this process. The copies have the identities and
 * shares of real hosts, so their isolation does not depend on a setting:
 *
 * - They are connected by a `MemoryNetwork`, and have no control socket, ssh-agent or webhook,
 *   which only `runDaemon` starts.
 * - Their settings are constants, and come from no variable or file.
 * - Their shares, identity keys and TLS keys are encrypted under a random passphrase that exists only
 *   in memory. The folder that SIGKILL or a power failure leaves behind therefore has no secret.
 * @module
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Recorder } from '../../audit/recorder.ts';
import { SILENT } from '../../backup/read-keys.ts';
import { restoreSnapshot, type SnapshotRestore } from '../../backup/snapshot/restore.ts';
import { assert } from '../../base/errors.ts';
import { watchOverload } from '../../base/overload.ts';
import type { EffectiveConfig } from '../../config/config.ts';
import { resolveConfig } from '../../config/resolve.ts';
import type { KeySource } from '../../mpc/keys/keyfile.ts';
import { MemoryNetwork } from '../../net/memory-network.ts';
import { Node } from '../../node/node.ts';
import { loadGenesis, type NodeFiles } from '../../storage/cluster.ts';
import { prepareDataDir } from '../../storage/datadir.ts';
import { loadIdentity } from '../../storage/identity.ts';
import { EventLog } from '../../system/log/events.ts';
import { systemClock, systemRandom } from '../../system/system.ts';
import { programVersion } from '../../system/version.ts';
import { type KeyUnwrapper, keyUnwrapper } from '../../ucxl/encrypted/keys.ts';
import { createFolder } from '../local-cluster/cluster.ts';
import { beforeFatalSignal } from '../terminal/fatal-signals.ts';

const ENV = { clock: systemClock, random: systemRandom, log: SILENT };

/** Without elections, no leader refreshes keys or changes the voters. A restore needs no leader. */
const settingsOf = (dataDir: string): EffectiveConfig =>
  resolveConfig({
    flags: new Map(),
    env: {
      BZZZ_DATA_DIR: dataDir,
      BZZZ_CONTROL_SOCKET: '/nonexistent',
      BZZZ_LISTEN: '127.0.0.1:0',
      BZZZ_ELECTION_ENABLED: 'false',
      BZZZ_SNAPSHOT_DIR: 'off',
    },
    file: undefined,
    hostContext: { home: dataDir, xdgDataHome: undefined, hostName: 'rehearsal', terminal: false },
  });

const ERASE_ATTEMPTS = 100;

/**
 * Other threads may still create and rename files. If one vanishes during the removal, `rmSync`
 * stops without an error, so it is repeated. This thread starts no further writes meanwhile.
 */
function eraseFolder(folder: string): void {
  for (let attempt = 0; attempt < ERASE_ATTEMPTS && existsSync(folder); attempt++)
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}

/** Disposing of it stops the copies and deletes their files. So does a fatal signal. */
export class Sandbox implements AsyncDisposable {
  readonly nodes: Node[] = [];
  readonly #folder: string;
  readonly #hosts: NodeFiles[] = [];
  readonly #cleanup = new AsyncDisposableStack();
  readonly #source: KeySource;

  private constructor(folder: string) {
    this.#folder = folder;
    const passphrase = this.#cleanup.adopt(systemRandom.bytes(32), (bytes) => void bytes.fill(0));
    this.#source = {
      kind: 'passphrase',
      path: 'memory',
      derived: [],
      read: async () => [Uint8Array.from(passphrase)],
    };
    const erase = (): void => eraseFolder(folder);
    const rethrow = (thrown: unknown): void => {
      erase();
      throw thrown;
    };
    this.#cleanup.defer(beforeFatalSignal(erase, () => false));
    process.once('exit', erase).on('uncaughtException', rethrow);
    this.#cleanup.defer(() => {
      erase();
      process.off('exit', erase).off('uncaughtException', rethrow);
    });
    this.#cleanup.defer(watchOverload(ENV.clock, () => {}));
  }

  /** @throws BAD_CONFIG if the temporary folder cannot be created. */
  static async create(): Promise<Sandbox> {
    return new Sandbox(await createFolder('rehearsal'));
  }

  /** Writes one host's data directory, as `bzzz snapshot restore` does. */
  async restore(restore: SnapshotRestore): ReturnType<typeof restoreSnapshot> {
    const paths = await prepareDataDir(join(this.#folder, String(this.#hosts.length + 1)));
    const source = this.#source;
    const options = { ...ENV, nowMs: Date.now(), source, force: false };
    const outcome = await restoreSnapshot(paths, restore, options);
    const [key, genesis] = [await loadIdentity(paths, source), await loadGenesis(paths)];
    assert(key !== undefined && genesis !== undefined, 'a restore writes a whole data directory');
    this.#hosts.push({ paths, key, source, genesis, invitation: undefined });
    return outcome;
  }

  /** Starts the restored hosts, and introduces them to each other. */
  async start(): Promise<void> {
    const sandbox = new MemoryNetwork();
    for (const files of this.#hosts) {
      const events = new EventLog(ENV.clock);
      const node = await Node.open(files, {
        ...ENV,
        effective: settingsOf(files.paths.dir),
        version: programVersion(),
        events,
        recorder: new Recorder(events, ENV.clock, ENV.log),
        sandbox,
      });
      this.#cleanup.defer(() => node.stop(() => true));
      await node.start();
      for (const { roster, network } of this.nodes)
        node.network.discovery.record('bootstrap', roster.self, network.own.announced());
      this.nodes.push(node);
    }
  }

  /** Decrypt the files that were encrypted for the restored hosts. */
  unwrappers(): readonly KeyUnwrapper[] {
    return this.#hosts.map(({ key }) => keyUnwrapper(key));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }
}
