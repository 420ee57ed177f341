/**
 * Connects the block store to the network, and lists and removes large content for operators.
 * Content over 32 KiB is too large for a DHT record, so it is split into blocks and stored
 * separately. A pin is the hash of a content, as a CID.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { Service } from '../../base/ports.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { requireExactAddress } from '../../base/write-address.ts';
import type { Repairer } from '../../dht/anti-entropy/repair.ts';
import { Blocks, type BlocksDeps, type BlocksOptions } from '../../dht/blocks/blocks.ts';
import { blockSampler, type SampleBlocks } from '../../dht/blocks/sample.ts';
import { blockFetcher, Spool, type SpoolDeps } from '../../dht/blocks/spool.ts';
import type { Providers } from '../../dht/kad/providers.ts';
import { BlockStreams, type BlockStreamsDeps } from '../../net/block-streams.ts';
import type { ContentResponse, RemoveContentResponse } from '../../schemas/schemas.ts';
import type { Address } from '../../ucxl/address.ts';
import { pathOfAddress } from '../../ucxl/file-paths.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { parseTemporal } from '../../ucxl/temporal.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';

export interface ContentDeps extends Omit<BlocksDeps, 'net' | 'loadFor'> {
  /** Opens a temporary file for a large message that is being signed. */
  readonly openSpoolFile: SpoolDeps['open'];
  /** Shared with the record store, because a DHT has one set of provider records. */
  readonly providers: Providers;
  /** Repairs the record store's replicas. A repair starts when a member is lost. */
  readonly repairer: Pick<Repairer, 'onStart'>;
  readonly streams: BlockStreamsDeps;
  /** The block protocol's name, from `protocolNames`. */
  readonly protocol: string;
}

/**
 * The block store and its transport. Start this before the network, so that it is ready for the
 * first inbound stream.
 */
export class Content implements Service {
  readonly name = 'content';
  readonly blocks: Blocks;
  /** Temporary storage for large messages that are being signed. */
  readonly spool: Spool;
  readonly sampleBlocks: SampleBlocks;
  readonly #streams: BlockStreams;

  constructor(options: BlocksOptions, deps: ContentDeps) {
    const { protocol, streams, openSpoolFile: open, clock, random } = deps;
    const net = new BlockStreams({ protocol }, streams);
    this.#streams = net;
    this.sampleBlocks = blockSampler(net, deps);
    const loadFor: BlocksDeps['loadFor'] = (peer, cid) => this.spool.load(peer, cid);
    this.blocks = new Blocks(options, { ...deps, net, loadFor });
    const { counters } = this.blocks;
    this.spool = new Spool({ open, fetch: blockFetcher({ net, clock, random, counters }) });
    // A lost member held replicas of blocks as well as of records, so repair the blocks whenever
    // the records are repaired. This works without a leader.
    deps.repairer.onStart(() => this.blocks.membersChanged());
  }

  /** @throws DISK_FAILED. */
  async start(): Promise<void> {
    await this.blocks.start();
    await this.#streams.start((peer, stream) => this.blocks.accept(peer, stream));
  }

  async stop(): Promise<void> {
    await this.#streams.stop();
    await this.blocks.stop();
  }

  /**
   * Call when the membership changes, or when the record store starts or stops using the network.
   */
  membersChanged(): void {
    this.blocks.membersChanged();
  }
}

/** Lists the large content that this host may remove, largest first. */
export const contentsOf = ({ blocks }: Pick<Content, 'blocks'>): readonly ContentResponse[] =>
  [...blocks.own.list(), ...blocks.own.listOrphaned()]
    .sort((a, b) => b.size - a.size)
    .map(({ root, at, ...content }) => {
      const storedAt = at === undefined ? null : isoTime(at);
      return { pin: root, storedAt, ...content };
    });

/**
 * Releases large content, so that its blocks can be deleted.
 * @param target a pin, or an address that contains one.
 * @throws BAD_REQUEST if it is neither; NOT_FOUND for small or purged content; the errors of `Blocks.unpin`.
 */
export async function removeContent(
  { blocks }: Pick<Content, 'blocks'>,
  versions: Pick<Versions, 'addressesWith' | 'content' | 'purgedContent'>,
  target: string,
): Promise<RemoveContentResponse> {
  requireExactAddress(target);
  const pin = pinOf(target);
  if ((await versions.purgedContent(pin)) !== undefined) {
    throw new BzzzError('NOT_FOUND', `content ${pin} has already been purged`, {
      hint: 'no action is needed',
    });
  }
  if ((await versions.content(pin)) !== undefined)
    throw smallContentError(pin, await versions.addressesWith(pin, MAX_NAMED_FILES));
  return { pin, ...(await blocks.unpin(pin)) };
}

const MAX_NAMED_FILES = 5;

function smallContentError(pin: string, addresses: readonly string[]): BzzzError {
  const files = addresses.map((at) => pathOfAddress(at) ?? at);
  const owners = files.join(', ') || 'a file';
  return new BzzzError('NOT_FOUND', `content ${pin} cannot be deleted by its hash`, {
    why: `content of up to 32 KiB is stored on every host with the versions of its file, and this content belongs to ${owners}`,
    hint: `run \`bzzz rm --purge ${shellQuote(files[0] ?? 'PATH')}\` to erase all versions of the file`,
    details: { addresses },
  });
}

const isBarePin = (target: string): boolean => /^bafkrei/i.test(target);

/** Expands a bare pin (CID) into an address. Any other text is returned unchanged. */
export const addressOf = (target: string, cluster: string): string =>
  isBarePin(target) ? `ucxl://self:content@${cluster}:pinned/*=${target}` : target;

/** Whether the address is one that {@link addressOf} builds for a bare pin. */
export const isBarePinAddress = ({ role, task, path }: Address): boolean =>
  role === 'content' && task === 'pinned' && path === '';

function pinOf(target: string): string {
  const bare = isBarePin(target) ? parseTemporal(`*=${target}`, 0) : undefined;
  const temporal = target.includes(':') ? parseConcrete(target).temporal : bare;
  if (temporal?.form === 'pin') return temporal.cid;
  throw new BzzzError('BAD_REQUEST', `${target} does not identify any content`, {
    why: 'expected a content hash, or an address that includes a content hash (*=CID)',
    hint: 'specify the address that `bzzz put` printed, or a hash from `bzzz rm --list`',
  });
}
