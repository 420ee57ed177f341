/**
 * Implements `watch --exec`, which runs a program for each new version. Only one program runs at a
 * time. Updates to an address are coalesced: the program gets the latest version and skips
 * superseded ones.
 * @module
 */

import { errorText, toBzzzError } from '../../../base/errors.ts';
import type { DiscoverResponse } from '../../../schemas/schemas.ts';
import { pathOfAddress } from '../../../ucxl/file-paths.ts';
import type { WatchedVersion } from '../../../ucxl/versions/queries/watch.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { type ExecProgram, runProgram } from '../../terminal/exec-program.ts';
import { displayName } from '../../terminal/file-arguments.ts';
import { visible } from '../../terminal/text.ts';
import { requireRequested } from './directories.ts';
import { readContent, withPin } from './read.ts';

export interface ExecCommand extends ExecProgram {
  /**
   * The delay before a failed run is retried. Without it, the program runs again only for the next
   * version.
   */
  readonly retryMs?: number;
}

type Kind = WatchedVersion['kind'];
type Newest = DiscoverResponse['found'][number];

/** The delay before retrying content that no host could supply. */
const CONTENT_RETRY_MS = 10_000;

/** Queues the events from `watch` and runs the program for them. */
export class ExecQueue {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #program: ExecCommand;
  readonly #pattern: string;
  /** Addresses with versions that the program has not processed yet. */
  readonly #waiting = new Map<string, Kind>();
  /** The last version that the program processed successfully, by address. */
  readonly #processed = new Map<string, string>();
  #isRunning = false;

  constructor(context: Context, client: ControlClient, program: ExecCommand, pattern: string) {
    this.#context = context;
    this.#client = client;
    this.#program = program;
    this.#pattern = pattern;
  }

  add(address: string, kind: Kind): void {
    this.#waiting.set(address, kind);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    // The iteration also visits entries that are added while it runs.
    for (const [address, kind] of this.#waiting) {
      this.#waiting.delete(address);
      await this.#follow(address, kind);
    }
    this.#isRunning = false;
  }

  async #follow(address: string, kind: Kind): Promise<void> {
    const { retryMs } = this.#program;
    let newest: Newest | undefined;
    let content: Uint8Array;
    try {
      newest = await this.#newest(address);
      const isProcessed = this.#processed.get(address) === versionKey(newest);
      if (newest === undefined || (isProcessed && kind !== 'conflict')) return;
      await requireRequested(this.#client, this.#pattern, [newest.address]);
      content = await this.#contentOf(newest);
    } catch (thrown) {
      const isForbidden = toBzzzError(thrown).code === 'NOT_A_READER';
      const again = isForbidden ? undefined : (retryMs ?? CONTENT_RETRY_MS);
      return this.#failed(address, kind, `cannot read the content: ${errorText(thrown)}`, again);
    }
    const fault = await this.#runWith(newest, kind, content).catch(errorText);
    if (fault === undefined) this.#processed.set(address, versionKey(newest));
    else this.#failed(address, kind, `${this.#program.name}: ${fault}`, retryMs);
  }

  /**
   * Asks the daemon for the latest version. The event's own version may be outdated, because
   * versions can arrive out of order.
   */
  async #newest(address: string): Promise<Newest | undefined> {
    const query = { address, removed: 'true' };
    const call = this.#client.invoke('GET /v1/records/discover', { query });
    return (await call).found[0];
  }

  /** Reads the complete content first, so that the program never gets truncated input. */
  async #contentOf({ address, pin }: Newest): Promise<Uint8Array> {
    if (pin === null) return new Uint8Array();
    return Buffer.concat(await readContent(this.#client, withPin(address, pin)));
  }

  /** Runs the program. Returns the reason if it failed. */
  #runWith(
    { address, version, pin }: Newest,
    kind: Kind,
    content: Uint8Array,
  ): Promise<string | undefined> {
    const env = {
      ...this.#context.io.env,
      BZZZ_ADDRESS: address,
      BZZZ_PATH: pathOfAddress(address) ?? '',
      BZZZ_VERSION: `${version}`,
      BZZZ_PIN: pin ?? '',
      BZZZ_KIND: kind === 'conflict' ? kind : pin === null ? 'rm' : 'put',
    };
    return runProgram(this.#program, env, content);
  }

  #failed(address: string, kind: Kind, why: string, delayMs: number | undefined): void {
    if (this.#context.signal.aborted) return;
    this.#context.io.err.write(`${visible(`error: ${displayName(address)}: ${why}`)}\n`);
    if (delayMs === undefined) return;
    setTimeout(() => {
      if (!this.#waiting.has(address)) this.add(address, kind);
    }, delayMs);
  }
}

const versionKey = (newest: Newest | undefined): string => `${newest?.version} ${newest?.pin}`;
