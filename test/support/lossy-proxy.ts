/** A proxy that drops connections, to simulate an unreliable network. */
import { connect, createServer, type Server, type Socket } from 'node:net';

/** A Unix socket path or a TCP address. */
export type SocketAddress = string | { readonly host: string; readonly port: number };

const toNetOptions = (address: SocketAddress) =>
  typeof address === 'string' ? { path: address } : address;

/**
 * Refuses one in ten connections. It cuts another three in ten between or during responses, so that
 * some requests are executed but their responses are lost.
 */
export class LossyProxy {
  readonly place: SocketAddress;
  readonly #target: SocketAddress;
  readonly #server: Server;
  readonly #open = new Set<Socket>();
  #seed: number;
  /** The number of connections that were dropped. */
  cut = 0;

  constructor(address: SocketAddress, target: SocketAddress, seed = 1) {
    this.place = address;
    this.#target = target;
    this.#seed = seed;
    this.#server = createServer((socket) => this.#take(socket));
  }

  async start(): Promise<void> {
    await new Promise<void>((done) => void this.#server.listen(toNetOptions(this.place), done));
  }

  async stop(): Promise<void> {
    for (const socket of this.#open) socket.destroy();
    await new Promise<void>((done) => void this.#server.close(() => done()));
  }

  /** Returns a deterministic pseudo-random number in [0, 1). */
  #random(): number {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return this.#seed / 2_147_483_647;
  }

  #take(client: Socket): void {
    const roll = this.#random();
    const daemon = connect(toNetOptions(this.#target));
    this.#open.add(client).add(daemon);
    const end = (): void => {
      this.#open.delete(client);
      this.#open.delete(daemon);
      client.destroy();
      daemon.destroy();
    };
    for (const socket of [client, daemon]) socket.on('error', end).on('close', end);
    if (roll < 0.1) {
      this.cut++;
      end();
      return;
    }
    // The number of responses to forward before dropping one.
    let left = roll < 0.4 ? Math.floor(this.#random() * 4) : Number.POSITIVE_INFINITY;
    client.on('data', (part) => void daemon.write(part));
    daemon.on('data', (part) => {
      if (left-- > 0) {
        client.write(part);
        return;
      }
      this.cut++;
      end();
    });
  }
}
