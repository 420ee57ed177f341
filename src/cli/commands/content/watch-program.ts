/**
 * Runs a program for new versions, for `watch --exec`. One runs at a time. It gets the newest
 * version of an address, so it is not run for those that were overtaken meanwhile.
 * @module
 */

import { access, constants, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { BzzzError, errorText, toBzzzError } from '../../../base/errors.ts';
import type { DiscoverDocument } from '../../../node/schemas/schemas.ts';
import { failureOf, Program } from '../../../system/program.ts';
import type { WatchedVersion } from '../../../ucxl/versions/watching.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { visible } from '../../terminal/text.ts';
import { contentAt, withPin } from './contents.ts';

export interface ExecCommand {
  /** A path, or a name that is looked for in PATH. */
  readonly name: string;
  readonly args: readonly string[];
  /** When to run it again after it failed. Without it, the next version is waited for. */
  readonly retryMs?: number;
}

type Kind = WatchedVersion['kind'];
type Newest = DiscoverDocument['found'][number];

/** When to look again for content that no host had. */
const CONTENT_RETRY_MS = 10_000;

/** @throws BAD_USAGE if there is no such program. */
export async function checkProgram({ name }: ExecCommand, path = ''): Promise<void> {
  const places = name.includes('/') ? [name] : path.split(':').map((folder) => join(folder, name));
  const found = await Promise.all(places.map(isProgram));
  if (found.includes(true)) return;
  throw new BzzzError('BAD_USAGE', `there is no program ${name}`, {
    why: 'it is not run by a shell',
    hint: 'name a program, and give its arguments as words of their own: --exec sh -- -c "..."',
  });
}

async function isProgram(path: string): Promise<boolean> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

/** Takes what `watch` gives. */
export class Follower {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #program: ExecCommand;
  /** Addresses with versions that the program has not got. */
  readonly #waiting = new Map<string, Kind>();
  /** Which version the program took last, by address. */
  readonly #taken = new Map<string, string>();
  #isRunning = false;

  constructor(context: Context, client: ControlClient, program: ExecCommand) {
    this.#context = context;
    this.#client = client;
    this.#program = program;
  }

  add(address: string, kind: Kind): void {
    this.#waiting.set(address, kind);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    // The walk also comes to what is added meanwhile.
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
      const isTaken = this.#taken.get(address) === nameOf(newest);
      if (newest === undefined || (isTaken && kind !== 'conflict')) return;
      content = await this.#contentOf(newest);
    } catch (thrown) {
      const isClosed = toBzzzError(thrown).code === 'NOT_A_READER';
      const again = isClosed ? undefined : (retryMs ?? CONTENT_RETRY_MS);
      return this.#failed(
        address,
        kind,
        `its content is not to be had: ${errorText(thrown)}`,
        again,
      );
    }
    const fault = await this.#runWith(newest, kind, content).catch(errorText);
    if (fault === undefined) this.#taken.set(address, nameOf(newest));
    else this.#failed(address, kind, `${this.#program.name}: ${fault}`, retryMs);
  }

  /** Asked for, because versions do not come to all hosts in one order. */
  async #newest(address: string): Promise<Newest | undefined> {
    const query = { address, removed: 'true' };
    const call = this.#client.call<DiscoverDocument>('GET', '/v1/records/discover', { query });
    return (await call).found[0];
  }

  /** The whole of it, because a program must not take a part for a file. */
  async #contentOf({ address, pin }: Newest): Promise<Uint8Array> {
    if (pin === null) return new Uint8Array();
    return Buffer.concat(await contentAt(this.#client, withPin(address, pin)));
  }

  /** @returns why it failed, if it did. */
  #runWith(
    { address, version, pin }: Newest,
    kind: Kind,
    content: Uint8Array,
  ): Promise<string | undefined> {
    const { name, args } = this.#program;
    const env = {
      ...this.#context.io.env,
      BZZZ_ADDRESS: address,
      BZZZ_VERSION: `${version}`,
      BZZZ_PIN: pin ?? '',
      BZZZ_KIND: kind === 'conflict' ? kind : pin === null ? 'rm' : 'put',
    };
    // The program may have restarted a service, which must not end with `watch`.
    return Program.run(name, args, { env, input: content, leftovers: 'keep' }).then(failureOf);
  }

  #failed(address: string, kind: Kind, why: string, againMs: number | undefined): void {
    if (this.#context.signal.aborted) return;
    this.#context.io.err.write(`${visible(`error: ${address}: ${why}`)}\n`);
    if (againMs === undefined) return;
    setTimeout(() => {
      if (!this.#waiting.has(address)) this.add(address, kind);
    }, againMs);
  }
}

const nameOf = (newest: Newest | undefined): string => `${newest?.version} ${newest?.pin}`;
