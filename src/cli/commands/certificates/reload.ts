/**
 * Runs the `--exec` program of `cert renew` until it has succeeded for the certificate in the file.
 * A record beside the file has the serial number that the server is known to have loaded.
 * @module
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { utf8Bytes } from '../../../base/bytes.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { fileText } from '../../../base/file-text.ts';
import type { Context } from '../../terminal/context.ts';
import { type ExecProgram, runProgram } from '../../terminal/exec-program.ts';
import { updateOutput } from '../../terminal/output-file.ts';

const OPTIONS = { hint: 'check the permissions of the file and its directory' };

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
      await updateOutput(this.#context, this.#record, OPTIONS, async (before, write) => {
        if (before === undefined) await write(utf8Bytes(`${oldSerial}\n`));
      });
      return [];
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      if (code !== 'DISK_FAILED') throw thrown;
      this.#isUnrecorded = true;
      return [`${message}, so later runs cannot repeat the --exec program`];
    }
  }

  /**
   * Runs the program, unless it has succeeded for this serial number or no renewal has needed it yet.
   * The record stays locked meanwhile, so that concurrent commands run it once.
   * @returns the reason if it failed.
   */
  async run(serial: string, onStart: () => void): Promise<string | undefined> {
    if (this.#isUnrecorded) return runProgram(this.#program, this.#context.io.env, '');
    if (!existsSync(this.#record)) return undefined;
    return updateOutput(this.#context, this.#record, OPTIONS, async (before, write) => {
      if (before === undefined || fileText(before).trim() === serial) return undefined;
      onStart();
      const failure = await runProgram(this.#program, this.#context.io.env, '');
      if (failure === undefined) await write(utf8Bytes(`${serial}\n`));
      return failure;
    });
  }
}
