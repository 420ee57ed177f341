/**
 * In-memory spools for several hosts in one process, which fetch a large message's chunks from each
 * other.
 */
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { Spool, type SpoolFile } from '../../src/dht/blocks/spool.ts';

function memoryFile(): SpoolFile {
  const parts = new Map<number, Uint8Array>();
  return {
    write: async (bytes, at) => void parts.set(at, bytes.slice()),
    async read(at, length) {
      const part = parts.get(at);
      if (part?.length === length) return part.slice();
      throw new BzzzError('DISK_FAILED', 'the file is closed');
    },
    close: async () => parts.clear(),
  };
}

export class MemorySpools {
  readonly #spools = new Map<PeerId, Spool>();
  /** Whether the host `from` is reachable. */
  readonly #isUp: (from: PeerId) => boolean;
  /** A hook that is awaited before each chunk is fetched. */
  piece: (to: PeerId, from: PeerId, index: number) => Promise<void> = () => Promise.resolve();
  /** A log of which host fetched a chunk from which. */
  readonly fetched: { readonly to: PeerId; readonly from: PeerId }[] = [];

  constructor(isUp: (from: PeerId) => boolean = () => true) {
    this.#isUp = isUp;
  }

  /** Creates the spool for a newly started host. */
  join(self: PeerId, maxBytes?: number): Spool {
    const { fetched } = this;
    const load = (peer: PeerId, cid: string, index: number) => this.#load(self, peer, cid, index);
    const open = async (): Promise<SpoolFile> => memoryFile();
    const spool = new Spool(
      {
        open,
        async *fetch({ chunks }, from, signal) {
          for (const [index, cid] of chunks.entries()) {
            let chunk: Uint8Array | undefined;
            for (const peer of from) {
              signal.throwIfAborted();
              chunk = await load(peer, cid, index);
              if (chunk === undefined) continue;
              fetched.push({ to: self, from: peer });
              break;
            }
            signal.throwIfAborted();
            if (chunk === undefined) throw new BzzzError('NOT_FOUND', `nobody has piece ${index}`);
            yield chunk;
          }
        },
      },
      maxBytes,
    );
    this.#spools.set(self, spool);
    return spool;
  }

  usedBytes(peer: PeerId): number {
    return this.#spools.get(peer)?.usedBytes ?? 0;
  }

  async #load(to: PeerId, from: PeerId, cid: string, index: number) {
    await this.piece(to, from, index);
    return this.#isUp(from) ? this.#spools.get(from)?.load(to, cid) : undefined;
  }
}
