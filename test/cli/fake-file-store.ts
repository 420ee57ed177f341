/** An in-memory file store for a fake node, with conditional writes and conflicting versions. */
import { BzzzError } from '../../src/base/errors.ts';
import { collectChunks } from '../../src/cli/commands/content/read.ts';
import { streamOf } from '../../src/ucxl/content.ts';
import { type FakeNode, VERSION } from '../api/fake-node.ts';

interface Stored {
  readonly address: string;
  readonly version: number;
  readonly pin: string;
  readonly bytes: Uint8Array;
  isHead: boolean;
}

export class FakeFileStore {
  /** `UNAUTHORISED` fails every write, and `NO_QUORUM` those with `ifVersion`. */
  refusal: 'UNAUTHORISED' | 'NO_QUORUM' | undefined;
  readonly #all: Stored[] = [];
  #count = 0;

  constructor(node: FakeNode) {
    const view = ({ version, pin, bytes }: Stored) => ({ version, pin, size: bytes.length });
    const place = { holders: [], stale: false, source: 'local', writer: null } as const;
    node.set('resolve', async (query) => {
      const address = query.replace('?siblings', '');
      const [first, ...others] = this.#heads(address).map(view);
      if (first === undefined) throw new BzzzError('NOT_FOUND', `nothing is stored at ${address}`);
      const siblings = others.map((one) => ({ ...VERSION, ...one }));
      return { ...place, ...first, address, type: VERSION.type, time: null, siblings };
    });
    node.set('history', async (address) =>
      this.#all
        .filter((one) => one.address === address)
        .map((one) => ({ ...VERSION, ...view(one), siblings: [] })),
    );
    node.set('read', async (address) =>
      streamOf(this.#all.find(({ pin }) => address.includes(pin))?.bytes ?? new Uint8Array()),
    );
    node.set('put', async (address, source, { ifVersion, replaces }) => {
      const parts = source instanceof Uint8Array ? [source] : await collectChunks(source);
      if (this.refusal === 'UNAUTHORISED' || (this.refusal && ifVersion !== undefined)) {
        throw new BzzzError(this.refusal, `cannot write to ${address}`);
      }
      const heads = this.#heads(address);
      const isExpected = ({ version, pin }: Stored): boolean =>
        replaces?.some((one) => one.pin === pin) ?? (heads.length === 1 && version === ifVersion);
      if (!heads.every(isExpected)) throw new BzzzError('CONFLICT', `${address} has changed`);
      const { version, pin } = this.#add(address, Buffer.concat(parts));
      return { address, version, pin, ack: 'quorum', holders: [], pending: 0 };
    });
  }

  overwriteAll(bytes: Uint8Array): void {
    for (const { address } of this.#all.filter(({ isHead }) => isHead)) this.#add(address, bytes);
  }

  /** Hides the latest version while `write` runs, so that the two versions conflict. */
  async inPartition(write: () => Promise<unknown>): Promise<void> {
    const hidden = this.#all.splice(-1);
    for (const previous of this.#all.slice(-1)) previous.isHead = true;
    await write();
    this.#all.push(...hidden);
  }

  #heads(address: string): readonly Stored[] {
    return this.#all.filter((one) => one.address === address && one.isHead);
  }

  #add(address: string, bytes: Uint8Array): Stored {
    const heads = this.#heads(address);
    for (const head of heads) head.isHead = false;
    const version = 1 + Math.max(0, ...heads.map((head) => head.version));
    const pin = `bafkrei${'b'.repeat(++this.#count).padEnd(52, 'a')}`;
    const stored = { address, version, pin, bytes, isHead: true };
    this.#all.push(stored);
    return stored;
  }
}
