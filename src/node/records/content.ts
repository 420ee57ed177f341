/**
 * Connects the storage of large content to the network, and removes such content for operators.
 * Content of more than 32 KiB is stored in pieces beside the record store.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { Service } from '../../base/ports.ts';
import { requireExactAddress } from '../../base/write-address.ts';
import type { Repairer } from '../../dht/anti-entropy/repair.ts';
import { Blocks, type BlocksDeps, type BlocksOptions } from '../../dht/blocks/blocks.ts';
import { pieceFetcher, Spool, type SpoolDeps } from '../../dht/blocks/spool.ts';
import type { Providers } from '../../dht/kad/providers.ts';
import { BlockStreams, type BlockStreamsDeps } from '../../net/block-streams.ts';
import type { Address } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { parseTemporal } from '../../ucxl/temporal.ts';
import type { ContentDocument, RemovedDocument } from '../schemas/schemas.ts';

export interface ContentDeps extends Omit<BlocksDeps, 'net' | 'loadFor'> {
  /** Opens a file for a message that is being signed. */
  readonly openSpoolFile: SpoolDeps['open'];
  /** Shared with the record store, because a DHT has one set of provider records. */
  readonly providers: Providers;
  /** The record store's. It notices which members are gone. */
  readonly repairer: Pick<Repairer, 'onBegun'>;
  readonly streams: BlockStreamsDeps;
  /** The name in `protocolNames`. */
  readonly protocol: string;
}

/** To be started before the network, so that no stream arrives too early. */
export class Content implements Service {
  readonly name = 'content';
  readonly blocks: Blocks;
  /** Messages that are being signed. */
  readonly spool: Spool;
  readonly #streams: BlockStreams;

  constructor(options: BlocksOptions, deps: ContentDeps) {
    const { protocol, streams, openSpoolFile: open, clock, random } = deps;
    const net = new BlockStreams({ protocol }, streams);
    this.#streams = net;
    const loadFor: BlocksDeps['loadFor'] = (peer, cid) => this.spool.load(peer, cid);
    this.blocks = new Blocks(options, { ...deps, net, loadFor });
    const { counters } = this.blocks;
    this.spool = new Spool({ open, fetch: pieceFetcher({ net, clock, random, counters }) });
    // A host that no longer holds records holds no content either. This works without a leader.
    deps.repairer.onBegun(() => this.blocks.membersChanged());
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

  /** To be called when the roster changed, or the network is used again or no longer used. */
  membersChanged(): void {
    this.blocks.membersChanged();
  }
}

/** Lists the large content that this host may remove, the largest first. */
export const contentsOf = ({ blocks }: Pick<Content, 'blocks'>): readonly ContentDocument[] =>
  [...blocks.own.list(), ...blocks.own.listOrphaned()]
    .sort((a, b) => b.size - a.size)
    .map(({ root, at, ...content }) => {
      const storedAt = at === undefined ? null : new Date(at).toISOString();
      return { pin: root, storedAt, ...content };
    });

/** @param what a pin, or an address that contains one. @throws as `NodeServices.remove`. */
export async function removeContent(
  { blocks }: Pick<Content, 'blocks'>,
  what: string,
): Promise<RemovedDocument> {
  requireExactAddress(what);
  const pin = pinOf(what);
  return { pin, ...(await blocks.giveUp(pin)) };
}

const isBarePin = (what: string): boolean => /^bafkrei/i.test(what);

/** An address for content that is named by its pin alone; any other text is returned unchanged. */
export const addressOf = (what: string, cluster: string): string =>
  isBarePin(what) ? `ucxl://self:content@${cluster}:pinned/*=${what}` : what;

/** Whether an address is one that {@link addressOf} makes for a bare pin. */
export const standsForBarePin = ({ role, task, path }: Address): boolean =>
  role === 'content' && task === 'pinned' && path === '';

function pinOf(what: string): string {
  const bare = isBarePin(what) ? parseTemporal(`*=${what}`, 0) : undefined;
  const temporal = what.includes(':') ? parseConcrete(what).temporal : bare;
  if (temporal?.form === 'pin') return temporal.cid;
  throw new BzzzError('BAD_REQUEST', `${what} names no content`, {
    why: 'only a pin, or an address with one (*=CID), says which bytes are meant',
    hint: 'give the address that `bzzz put` answered with, or a pin of `bzzz rm --list`',
  });
}
