/**
 * Runs the `--exec` program of `cert renew` until it has succeeded for the certificate in the file.
 * A record beside the file has the serial number that the server is known to have loaded.
 * @module
 */
import { constants, realpathSync } from 'node:fs';
import { open, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { utf8Bytes } from '../../../base/bytes.ts';
import { BzzzError, errorText, systemCode } from '../../../base/errors.ts';
import type { Context } from '../../terminal/context.ts';
import { type ExecProgram, runProgram } from '../../terminal/exec-program.ts';
import { updateOutput } from '../../terminal/output-file.ts';

const OPTIONS = { hint: 'check the permissions of the file and its directory' };
const RECORD_BYTES = 256;
const UNUSABLE = ['ENOENT', 'ENAMETOOLONG', 'ELOOP', 'EISDIR', 'ENXIO', 'EACCES', 'EPERM', 'EROFS'];

/** A crash or a full disk can leave a new record empty. */
const isRecord = (bytes: Uint8Array): boolean =>
  /^[\da-f]*$/.test(Buffer.from(bytes).toString().trim());

export class Reload {
  readonly #context: Context;
  readonly #program: ExecProgram;
  readonly #record: string;
  /** Set if a renewal could not write the record. */
  #isUnrecorded = false;

  /** @param file must exist. */
  constructor(context: Context, file: string, program: ExecProgram) {
    this.#context = context;
    this.#program = program;
    // All links to a file share its record. It is hidden, because some servers load every file of
    // a directory.
    const target = realpathSync(file);
    this.#record = join(dirname(target), `.${basename(target)}.loaded`);
  }

  /**
   * Call it before replacing the certificate, so that a crash after that does not lose the reload.
   * @returns a warning if the record cannot be written, which must not prevent the renewal.
   */
  async expect(oldSerial: string): Promise<readonly string[]> {
    try {
      // An exclusive create follows no link.
      await writeFile(this.#record, `${oldSerial}\n`, { flag: 'wx', mode: 0o644, flush: true });
      return [];
    } catch (thrown) {
      const exists = systemCode(thrown) === 'EEXIST';
      if (exists && (await this.#isUsable())) return [];
      this.#isUnrecorded = true;
      const why = exists ? 'it is a link, is read-only or has other content' : errorText(thrown);
      return [
        `cannot write ${this.#record} (${why}), so later runs cannot repeat the --exec program`,
      ];
    }
  }

  /**
   * Runs the program, unless it has succeeded for this serial number or no renewal has needed it yet.
   * The record stays locked meanwhile, so that concurrent commands run it once.
   * @returns the reason if it failed.
   */
  async run(serial: string, onStart: () => void): Promise<string | undefined> {
    if (this.#isUnrecorded) return runProgram(this.#program, this.#context.io.env, '');
    if (!(await this.#isUsable())) return undefined;
    return updateOutput(this.#context, this.#record, OPTIONS, async (before, write) => {
      // The file may have been swapped since the check.
      if (
        before === undefined ||
        !isRecord(before) ||
        Buffer.from(before).toString().trim() === serial
      )
        return undefined;
      onStart();
      const failure = await runProgram(this.#program, this.#context.io.env, '');
      if (failure === undefined) await write(utf8Bytes(`${serial}\n`));
      return failure;
    });
  }

  /**
   * Root may renew in a directory that a server's user can write. A link there must not make it
   * overwrite another file.
   */
  async #isUsable(): Promise<boolean> {
    try {
      await using file = await open(this.#record, constants.O_RDWR | constants.O_NOFOLLOW);
      const info = await file.stat();
      const isUsable =
        info.isFile() && info.size <= RECORD_BYTES && isRecord(await file.readFile());
      return isUsable;
    } catch (thrown) {
      if (UNUSABLE.includes(systemCode(thrown))) return false;
      throw new BzzzError('DISK_FAILED', `cannot read ${this.#record}`, {
        cause: thrown,
        ...OPTIONS,
      });
    }
  }
}
