/**
 * A full-screen view on the terminal's alternate screen. It redraws when the terminal is resized,
 * quits on `q`, and restores the terminal however the command ends.
 * @module
 */

import type { ReadStream, WriteStream } from 'node:tty';
import { BzzzError } from '../../base/errors.ts';
import { jobState } from '../../system/foreground.ts';
import type { Io } from './context.ts';
import { beforeFatalSignal } from './fatal-signals.ts';
import { clip } from './text.ts';

export interface Size {
  readonly columns: number;
  readonly rows: number;
}

const CSI = '\u001b[';
/** Alternate screen, hidden cursor, no automatic line wrap. */
const ENTER = `${CSI}?1049h${CSI}?25l${CSI}?7l`;
const LEAVE = `${CSI}?7h${CSI}?25h${CSI}?1049l`;
const CLEAR = `${CSI}H${CSI}J`;
/** In raw mode, the terminal sends these keys instead of signals. */
const CTRL_C = '\u0003';
const CTRL_Z = '\u001a';
const CTRL_BACKSLASH = '\u001c';

/** Call `close` in a `finally` block. The terminal stays untouched until the first `show`. */
export class Screen {
  readonly #out: Io['out'] & Partial<Pick<WriteStream, 'columns' | 'rows' | 'on' | 'off'>>;
  readonly #io: Io;
  readonly #ended = new AbortController();
  #keyboard: ReadStream | undefined;
  #render: ((size: Size) => readonly string[]) | undefined;
  #stopListening: (() => void) | undefined;
  #hasQuit = false;

  constructor(io: Io) {
    this.#io = io;
    this.#out = io.out;
  }

  /** Aborted when the user presses `q` or Ctrl-C. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Whether the user pressed `q`. */
  get hasQuit(): boolean {
    return this.#hasQuit;
  }

  /** Draws the lines, now and after each resize. Whatever does not fit is clipped. */
  show(render: (size: Size) => readonly string[]): void {
    this.#render = render;
    if (this.#stopListening === undefined) this.#enter();
    this.#draw();
  }

  /** Restores the terminal. */
  close(): void {
    if (this.#stopListening === undefined) return;
    this.#stopListening();
    this.#stopListening = undefined;
    this.#out.off?.('resize', this.#draw);
    this.#out.write(LEAVE);
    this.#keyboard?.off('data', this.#onKeys).setRawMode(false).pause();
  }

  #enter(): void {
    // SIGINT aborts the command, which then calls `close`.
    this.#stopListening = beforeFatalSignal(
      () => this.close(),
      (signal) => signal === 'SIGINT',
    );
    const { stdin } = this.#io;
    this.#keyboard = 'setRawMode' in stdin && !isInBackground() ? (stdin as ReadStream) : undefined;
    this.#keyboard?.setRawMode(true).on('data', this.#onKeys).resume();
    this.#out.on?.('resize', this.#draw);
    this.#out.write(ENTER);
  }

  readonly #draw = (): void => {
    // A serial line, or a pseudo-terminal that nobody has sized, reports 0.
    const size = { columns: this.#out.columns || 80, rows: this.#out.rows || 24 };
    const lines = (this.#render?.(size) ?? []).slice(0, size.rows);
    // A newline after the last row would scroll the first one away.
    this.#out.write(CLEAR + lines.map((line) => clip(line, size.columns)).join('\n'));
  };

  readonly #onKeys = (data: Buffer | string): void => {
    const keys = data.toString();
    if (/q/i.test(keys) || keys.includes(CTRL_C)) {
      this.#hasQuit = !keys.includes(CTRL_C);
      this.#ended.abort(new BzzzError('INTERRUPTED', 'interrupted'));
    } else if (keys.includes(CTRL_BACKSLASH)) {
      process.kill(process.pid, 'SIGQUIT');
    } else if (keys.includes(CTRL_Z)) {
      this.close();
      // Suspend the whole job. The call returns when the shell resumes it.
      process.kill(0, 'SIGTSTP');
      this.#enter();
      this.#draw();
    }
  };
}

/**
 * Whether this process is a background job, as under `timeout`. Such a job must not read from the
 * terminal, or it is suspended.
 */
const isInBackground = (): boolean => jobState() === 'background';
