/**
 * Keeps the streams of a request protocol open for a moment, so that requests to one host that
 * follow each other share one. `host.ts` gives them to kad-dht.
 *
 * kad-dht opens a stream for every request and closes it after the answer. Opening one takes a
 * round trip to agree on the protocol, as long as the request itself, and twice the packets. A
 * record is written in two requests to each holder. The protocol allows several requests on a
 * stream, one after the other
 * (https://github.com/libp2p/specs/blob/master/kad-dht/README.md, "RPC messages").
 * @module
 */
import type { Stream } from '@libp2p/interface';
import type { Clock } from '../../base/ports.ts';

/** Time that an unused stream stays open; the other side resets it after 10 s. */
const IDLE_MS = 2_000;

/** A connection, which has its own streams. */
export interface StreamOpener {
  newStream(protocol: string, options?: object): Promise<Stream>;
}

interface Idle {
  readonly stream: Stream;
  readonly forget: () => void;
}

type Listening = Parameters<Stream['addEventListener']>;

/** Lends streams: `close` gives one back, `abort` ends it. */
export class ReusedStreams {
  readonly #clock: Clock;
  readonly #idle = new WeakMap<StreamOpener, Idle[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @throws what `newStream` throws. */
  async open(connection: StreamOpener, protocol: string, options?: object): Promise<Stream> {
    const idle = this.#idle.get(connection) ?? [];
    while (idle.length > 0) {
      const last = idle.pop();
      last?.forget();
      if (last?.stream.protocol === protocol && isUsable(last.stream)) {
        return this.#lend(connection, last.stream);
      }
      last?.stream.abort(new Error('not fit for another request'));
    }
    return this.#lend(connection, await connection.newStream(protocol, options));
  }

  /** The borrower's listeners go when it closes the stream: the next one has its own. */
  #lend(connection: StreamOpener, stream: Stream): Stream {
    const listening: Listening[] = [];
    const own: Partial<Stream> = {
      addEventListener: (...args: Listening) => {
        listening.push(args);
        stream.addEventListener(...args);
      },
      close: async (options) => {
        for (const [type, listener] of listening.splice(0)) {
          stream.removeEventListener(type, listener);
        }
        if (isUsable(stream)) this.#keep(connection, stream);
        else await stream.close(options);
      },
    };
    return new Proxy(stream, {
      get(target, key) {
        const value: unknown = Reflect.get(own, key) ?? Reflect.get(target, key);
        // The stream's logger is a function with members of its own.
        const isMethod = typeof value === 'function' && !Object.hasOwn(target, key);
        return isMethod ? value.bind(target) : value;
      },
    });
  }

  #keep(connection: StreamOpener, stream: Stream): void {
    const idle = this.#idle.get(connection) ?? [];
    this.#idle.set(connection, idle);
    const cancel = this.#clock.after(IDLE_MS, () => {
      idle.splice(idle.indexOf(entry), 1);
      stream.close().catch((error: Error) => stream.abort(error));
    });
    const entry: Idle = { stream, forget: cancel };
    idle.push(entry);
  }
}

/** Unread bytes would be taken for the answer to the next request. */
const isUsable = (stream: Stream): boolean =>
  stream.status === 'open' &&
  stream.writeStatus === 'writable' &&
  stream.remoteWriteStatus === 'writable' &&
  stream.readBufferLength === 0;
