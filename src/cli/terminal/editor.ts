/**
 * Runs the user's editor on a text, which is kept in a private temporary directory. If the command
 * fails or is killed, the file stays there, so that the user's work is never lost.
 * @module
 */
import { mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BzzzError, errorText } from '../../base/errors.ts';
import { failureOf, Program } from '../../system/program.ts';
import type { Io } from './context.ts';
import { beforeFatalSignal } from './fatal-signals.ts';
import type { Merged } from './merge.ts';

const CONFLICT_MARKER = /^(?:<{7}|>{7}) /m;

/** One editing session. End it with `close` or `abandon`. */
export class Editor {
  readonly #folder: string;
  readonly #command: string;
  /**
   * The file with the user's text, which is named after the file that is being edited. The other
   * temporary file starts with `+`, and this one never does, so the names never collide.
   */
  readonly #file: string;
  readonly #stopListening: () => void;
  #hasText = false;
  #isEditorRunning = false;

  private constructor({ env, err }: Io, folder: string, name: string) {
    this.#folder = folder;
    this.#command = [env.VISUAL, env.EDITOR].find((one) => (one ?? '') !== '') ?? 'vi';
    this.#file = join(folder, name.replace(/^\+/, '_'));
    this.#stopListening = beforeFatalSignal(
      () => {
        if (this.#hasText) err.write(`interrupted; your changes are saved in ${this.#file}\n`);
      },
      // While the editor runs, Ctrl-C is meant for the editor.
      (signal) => signal === 'SIGINT' && this.#isEditorRunning,
    );
  }

  /** @param name the file name. Editors choose the syntax by its extension. */
  static async open(io: Io, name: string): Promise<Editor> {
    return new Editor(io, await mkdtemp(join(tmpdir(), 'bzzz-edit-')), name);
  }

  /**
   * Opens the text in the editor, and returns the edited text when the editor exits.
   * @throws BAD_USAGE if the editor fails, or CONFLICT if conflict markers remain.
   */
  async edit({ text, hasConflicts }: Merged): Promise<Buffer> {
    const isFirstRun = !this.#hasText;
    await this.save(text);
    const fault = await this.#run();
    if (fault !== undefined) {
      // The text may have been decrypted, so keep no copy unless it contains the user's work.
      if (isFirstRun && (await this.#holdsOnly(text))) this.#hasText = false;
      throw new BzzzError('BAD_USAGE', `the editor failed: ${this.#command}: ${fault}`, {
        why: 'nothing was written',
        hint: 'set EDITOR to the command that starts your editor',
      });
    }
    const edited = await readFile(this.#file);
    if (!hasConflicts || !CONFLICT_MARKER.test(edited.toString('latin1'))) return edited;
    throw new BzzzError('CONFLICT', 'the text still contains conflict markers', {
      why: 'nothing was written',
      hint: 'resolve each conflict between <<<<<<< and >>>>>>>, and remove the markers',
    });
  }

  /** Whether the file is unchanged and the editor left no swap file next to it. */
  async #holdsOnly(text: Buffer): Promise<boolean> {
    const paths = (await readdir(this.#folder)).map((name) => join(this.#folder, name));
    return paths.join() === this.#file && text.equals(await readFile(this.#file));
  }

  /**
   * Runs the editor through a shell, because `EDITOR` may include options. Returns the reason if it
   * failed.
   */
  async #run(): Promise<string | undefined> {
    const args = ['-c', `${this.#command} "$1"`, this.#command, this.#file];
    this.#isEditorRunning = true;
    // An editor may start a server or a clipboard helper that should keep running.
    const fault = await Program.run('sh', args, { leftovers: 'keep' }).then(failureOf, errorText);
    this.#isEditorRunning = false;
    return fault;
  }

  /** Replaces the user's text atomically, so that a full disk cannot destroy it. */
  async save(text: Buffer): Promise<void> {
    const next = join(this.#folder, '+next');
    await writeFile(next, text);
    await rename(next, this.#file);
    this.#hasText = true;
  }

  /** Ends the session after a failure. @returns the file with the user's text, if there is one. */
  async abandon(): Promise<string | undefined> {
    this.#stopListening();
    if (this.#hasText) return this.#file;
    await this.close();
    return undefined;
  }

  /** Ends the session and deletes the text. */
  async close(): Promise<void> {
    this.#stopListening();
    await rm(this.#folder, { recursive: true, force: true });
  }
}
