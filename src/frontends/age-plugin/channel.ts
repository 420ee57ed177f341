/**
 * The wire format of the age plugin protocol (https://c2sp.org/age-plugin). age and the plugin
 * exchange commands over the plugin's standard input and output. A command is a line
 * `-> TYPE ARG...` and a body in unpadded base64, which ends with a line of fewer than 64 columns.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

export interface Command {
  readonly type: string;
  readonly args: readonly string[];
  readonly body: Uint8Array;
}

const COLUMNS = 64;
const BODY_LINE = /^[A-Za-z0-9+/]{0,64}$/;
/** Limits the whole input. A stanza takes 0.1 to 2 KB. */
const MAX_INPUT_BYTES = 4 * 1_048_576;

export const unpaddedBase64 = (bytes: Uint8Array | string): string =>
  Buffer.from(bytes).toString('base64').replace(/=+$/, '');

const protocolError = (problem: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `invalid input from age: ${problem}`, {
    hint: 'do not run the plugin directly; run `age --decrypt --identity FILE`',
  });

async function* linesOf(input: AsyncIterable<string | Buffer>): AsyncGenerator<string, undefined> {
  let partial = '';
  let length = 0;
  for await (const chunk of input) {
    length += chunk.length;
    if (length > MAX_INPUT_BYTES) throw protocolError(`it exceeds ${MAX_INPUT_BYTES} bytes`);
    const lines = (partial + chunk.toString('latin1')).split('\n');
    partial = lines.pop() ?? '';
    yield* lines;
  }
}

export class PluginChannel {
  readonly #lines: AsyncGenerator<string, undefined>;
  readonly #write: (text: string) => void;
  readonly #closed = new AbortController();
  /** Reading one line ahead detects the end of the input while the plugin waits for the daemon. */
  #nextLine: Promise<string | undefined>;

  constructor(input: AsyncIterable<string | Buffer>, write: (text: string) => void) {
    this.#lines = linesOf(input);
    this.#write = write;
    this.#nextLine = this.#readAhead();
  }

  /** Aborts when the input ends, which means that age has exited. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** @throws BAD_REQUEST if the input is malformed or ends. */
  async receive(): Promise<Command> {
    const [arrow, type, ...args] = (await this.#line()).split(' ');
    if (arrow !== '->' || type === undefined) throw protocolError('expected a command');
    let text = '';
    for (;;) {
      const line = await this.#line();
      if (!BODY_LINE.test(line)) throw protocolError('expected a line of base64');
      text += line;
      if (line.length < COLUMNS) return { type, args, body: Buffer.from(text, 'base64') };
    }
  }

  send(words: readonly (string | number)[], body: Uint8Array | string = ''): void {
    const wrapped = unpaddedBase64(body).replaceAll(/.{64}/g, '$&\n');
    this.#write(`-> ${words.join(' ')}\n${wrapped}\n`);
  }

  /** Sends a command and waits for age to acknowledge it. No response changes what follows. */
  async tell(words: readonly (string | number)[], body: Uint8Array | string): Promise<void> {
    this.send(words, body);
    await this.receive();
  }

  async #line(): Promise<string> {
    const line = await this.#nextLine;
    if (line === undefined) throw this.closed.reason;
    this.#nextLine = this.#readAhead();
    return line;
  }

  /** Never rejects. A failure becomes the reason of `closed`. */
  async #readAhead(): Promise<string | undefined> {
    try {
      const { value } = await this.#lines.next();
      if (value !== undefined) return value;
      this.#closed.abort(protocolError('it ended unexpectedly'));
    } catch (thrown) {
      this.#closed.abort(thrown);
    }
    return undefined;
  }
}
