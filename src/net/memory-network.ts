/**
 * A libp2p transport that connects hosts within one process. It has no socket, so a host that uses
 * it can neither reach another process nor be reached by one, whatever addresses it knows. Only
 * the peer ID in an address selects the host. Noise and yamux run as they do over TCP.
 * @module
 */
import type {
  ComponentLogger,
  Connection,
  CreateListenerOptions,
  DialTransportOptions,
  PeerId as LibPeerId,
  Listener,
  Transport,
  Upgrader,
} from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import { CODE_P2P, type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { normalise } from './peering/address-book.ts';

interface Components {
  readonly peerId: LibPeerId;
  readonly logger: ComponentLogger;
}

/** The address book takes only TCP addresses, so each host gets an imaginary port. */
const addressOf = (port: number): Multiaddr => multiaddr(`/ip4/127.0.0.1/tcp/${port}`);

export class MemoryNetwork {
  /** The listening hosts, by peer ID. */
  readonly #hosts = new Map<string, Upgrader>();
  #lastPort = 0;

  /** The transport factory for `createLibp2p`. */
  readonly transport = ({ peerId, logger }: Components): Transport => {
    const address = addressOf(++this.#lastPort);
    const transport = {
      [Symbol.toStringTag]: 'bzzz/memory',
      listenFilter: (addrs: Multiaddr[]) => addrs.slice(0, 1),
      dialFilter: (addrs: Multiaddr[]) => addrs.filter((addr) => normalise(String(addr))),
      createListener: ({ upgrader }: CreateListenerOptions) =>
        this.#listener(String(peerId), address, upgrader),
      dial: (to: Multiaddr, options: DialTransportOptions) =>
        this.#dial(address, to, options, logger),
    };
    return transport as unknown as Transport;
  };

  #listener(peer: string, address: Multiaddr, upgrader: Upgrader): Listener {
    const events = new EventTarget();
    const listener = Object.assign(events, {
      listen: async () => {
        this.#hosts.set(peer, upgrader);
        events.dispatchEvent(new Event('listening'));
      },
      close: async () => {
        this.#hosts.delete(peer);
        events.dispatchEvent(new Event('close'));
      },
      getAddrs: () => (this.#hosts.has(peer) ? [address] : []),
      updateAnnounceAddrs() {},
    });
    return listener as unknown as Listener;
  }

  async #dial(
    from: Multiaddr,
    to: Multiaddr,
    options: DialTransportOptions,
    logger: ComponentLogger,
  ): Promise<Connection> {
    const peer = to.getComponents().find(({ code }) => code === CODE_P2P)?.value;
    const remote = this.#hosts.get(peer ?? '');
    if (remote === undefined)
      throw new BzzzError('PEER_UNREACHABLE', `${to} is not in this process`);
    const log = logger.forComponent('bzzz:memory');
    const outbound = new MemoryConnection({ direction: 'outbound', remoteAddr: to, log });
    const inbound = new MemoryConnection({ direction: 'inbound', remoteAddr: from, log });
    [outbound.other, inbound.other] = [inbound, outbound];
    // The reset reports the failure to the dialer.
    remote
      .upgradeInbound(inbound, { signal: options.signal })
      .catch((thrown: unknown) => inbound.abort(toBzzzError(thrown)));
    try {
      return await options.upgrader.upgradeOutbound(outbound, options);
    } catch (thrown) {
      outbound.abort(toBzzzError(thrown));
      throw thrown;
    }
  }
}

/** One end of a connection. It needs no backpressure, because yamux limits the data in flight. */
class MemoryConnection extends AbstractMultiaddrConnection {
  other: MemoryConnection | undefined;

  sendData(data: Parameters<AbstractMultiaddrConnection['sendData']>[0]): SendResult {
    const copy = data.slice();
    this.#deliver((other) => other.onData(copy));
    return { sentBytes: copy.length, canSendMore: true };
  }

  sendReset(): void {
    this.#deliver((other) => other.onRemoteReset());
  }

  async sendClose(): Promise<void> {
    this.#deliver((other) => other.onTransportClosed());
  }

  sendPause(): void {}

  sendResume(): void {}

  /** Delivers in order, and in a later turn, so that no host runs inside another's call. */
  #deliver(act: (other: MemoryConnection) => void): void {
    setImmediate(() => {
      if (this.other?.status === 'open' || this.other?.status === 'closing') act(this.other);
    });
  }
}
