/**
 * A keep-alive pool of streams for kad-dht, so that consecutive requests to a peer share one
 * stream.
 *
 * kad-dht opens a stream for every request. Negotiating the protocol costs an extra round trip and
 * doubles the packets, and writing a record takes two requests per replica. The specification
 * allows sequential requests on one stream
 * (https://github.com/libp2p/specs/blob/master/kad-dht/README.md, "RPC messages").
 * @module
 */
import type { Stream } from '@libp2p/interface';
import type { Clock } from '../../base/ports.ts';

/** How long an idle stream stays in the pool. The peer would reset it after 10 s. */
const IDLE_MS = 2_000;

/** A connection. Each has its own pool. */
export interface StreamOpener {
  newStream(protocol: string, options?: object): Promise<Stream>;
}

interface Idle {
  readonly stream: Stream;
  readonly cancelExpiry: () => void;
}

type Listening = Parameters<Stream['addEventListener']>;

/** On a borrowed stream, `close` returns it to the pool and `abort` destroys it. */
export class StreamPool {
  readonly #clock: Clock;
  readonly #idle = new WeakMap<StreamOpener, Idle[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Borrows an idle stream or opens a new one.
   * @throws any error from `newStream`.
   */
  async open(connection: StreamOpener, protocol: string, options?: object): Promise<Stream> {
    const idle = this.#idle.get(connection) ?? [];
    while (idle.length > 0) {
      const last = idle.pop();
      last?.cancelExpiry();
      if (last?.stream.protocol === protocol && isUsable(last.stream)) {
        return this.#lend(connection, last.stream);
      }
      last?.stream.abort(new Error('stream cannot be reused'));
    }
    return this.#lend(connection, await connection.newStream(protocol, options));
  }

  /** Wraps a stream so that `close` removes the borrower's listeners and returns it to the pool. */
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
        if (isUsable(stream)) this.#release(connection, stream);
        else await stream.close(options);
      },
    };
    return new Proxy(stream, {
      get(target, key) {
        const value: unknown = Reflect.get(own, key) ?? Reflect.get(target, key);
        // Bind only the prototype's methods. The stream's logger is a function too, but it has
        // properties that `bind` would drop.
        const isMethod = typeof value === 'function' && !Object.hasOwn(target, key);
        return isMethod ? value.bind(target) : value;
      },
    });
  }

  #release(connection: StreamOpener, stream: Stream): void {
    const idle = this.#idle.getOrInsert(connection, []);
    const cancel = this.#clock.after(IDLE_MS, () => {
      idle.splice(idle.indexOf(entry), 1);
      stream.close().catch((error: Error) => stream.abort(error));
    });
    const entry: Idle = { stream, cancelExpiry: cancel };
    idle.push(entry);
  }
}

/** A stream with unread bytes is unusable, as they would be mistaken for the next response. */
const isUsable = (stream: Stream): boolean =>
  stream.status === 'open' &&
  stream.writeStatus === 'writable' &&
  stream.remoteWriteStatus === 'writable' &&
  stream.readBufferLength === 0;
