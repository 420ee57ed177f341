/**
 * The well-known addresses of bzzz's own records, with a builder for each and one parser for all.
 * The validator of each type of record uses the parser to recognize its addresses.
 *
 * A *session* is one run of a threshold protocol, and starts with a *proposal*. The *result* of a
 * signing request is its signature. The *roster* is the membership log, whose entries are numbered
 * by epoch. `g-...` and `n-...` are derived from the id of a key and of a node.
 *
 * | record           | address                                                        |
 * | ---------------- | -------------------------------------------------------------- |
 * | key certificate  | `ucxl://g-...:group@<cluster>:key/public`                      |
 * | proposal         | `ucxl://mpc:session@<cluster>:<session>/proposal`              |
 * | session events   | `ucxl://mpc:session@<cluster>:<session>/events/<peer id>`      |
 * | result           | `ucxl://mpc:sign@<cluster>:<request>/result`                   |
 * | roster entry     | `ucxl://roster:chain@<cluster>:membership/<epoch>`             |
 * | announcement     | `ucxl://n-...:node@<cluster>:registry/self`                    |
 * | leader           | `ucxl://leader:slurp@<cluster>:election/current`               |
 *
 * Ids are 32 bytes, normally written as 64 hex digits. Addresses use 52 base32 characters instead,
 * because each part before the path is limited to 63 characters.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { fromBase32, fromHex, toBase32, toHex } from '../base/bytes.ts';
import { field } from '../base/codec.ts';
import { assert } from '../base/errors.ts';
import { memoizeLast } from '../base/memoize.ts';
import type { Address } from './address.ts';
import { keyAgent, selfAgent } from './agents.ts';
import { makeAddress } from './parse.ts';

/** A parsed well-known address. Ids are lower-case hex. */
export type ProtocolAddress =
  /** `keyAgent` is the `g-...` part of the address. It encodes only 20 of the key id's 32 bytes. */
  | { readonly record: 'certificate'; readonly cluster: string; readonly keyAgent: string }
  | { readonly record: 'proposal'; readonly cluster: string; readonly sessionId: string }
  | {
      readonly record: 'events';
      readonly cluster: string;
      readonly sessionId: string;
      readonly author: PeerId;
    }
  | { readonly record: 'result'; readonly cluster: string; readonly requestId: string }
  | { readonly record: 'membership'; readonly cluster: string; readonly epoch: Epoch }
  | { readonly record: 'registry'; readonly cluster: string; readonly agent: string }
  | { readonly record: 'leader'; readonly cluster: string };

/**
 * @param keyId 64 hex digits.
 * @throws INVALID_ADDRESS for an invalid cluster name, as do the other builders.
 */
export const certificateAddress = (cluster: string, keyId: string): Address =>
  addressOf(keyAgent(keyId), 'group', cluster, 'key', 'public');

/** @param sessionId 64 hex digits. */
export const proposalAddress = (cluster: string, sessionId: string): Address =>
  addressOf('mpc', 'session', cluster, encodeId(sessionId), 'proposal');

/** @param sessionId 64 hex digits. */
export const eventsAddress = (cluster: string, sessionId: string, author: PeerId): Address =>
  addressOf('mpc', 'session', cluster, encodeId(sessionId), `events/${author}`);

/** @param requestId 64 hex digits. */
export const resultAddress = (cluster: string, requestId: string): Address =>
  addressOf('mpc', 'sign', cluster, encodeId(requestId), 'result');

export const membershipAddress = (cluster: string, epoch: number): Address =>
  addressOf('roster', 'chain', cluster, 'membership', String(epoch));

export const registryAddress = (cluster: string, peer: PeerId): Address =>
  addressOf(selfAgent(peer), 'node', cluster, 'registry', 'self');

export const leaderAddress = (cluster: string): Address =>
  addressOf('leader', 'slurp', cluster, 'election', 'current');

/** The first part of an address, if it is derived from the hash of a key or of a node. */
const KEY_AGENT = /^g-[a-z2-7]{32}$/;
const NODE_AGENT = /^n-[a-z2-7]{32}$/;
const EPOCH = /^(?:0|[1-9][0-9]{0,8})$/;
/** 52 characters hold 260 bits and an id has 256, so the last character carries only one bit. */
const ID = /^[a-z2-7]{51}[aq]$/;

/** To find the record type of an address, every type parses that address in turn. */
const lastParsed = memoizeLast<ProtocolAddress | undefined>();

/** @returns undefined if the address is not one of the well-known addresses. */
export const parseProtocolAddress = (address: Address): ProtocolAddress | undefined =>
  lastParsed([address], () => parseParts(address));

function parseParts(address: Address): ProtocolAddress | undefined {
  const { agent, role, project: cluster, task, path } = address;
  switch (role) {
    case 'group':
      if (!KEY_AGENT.test(agent) || task !== 'key' || path !== 'public') return undefined;
      return { record: 'certificate', cluster, keyAgent: agent };
    case 'node':
      if (!NODE_AGENT.test(agent) || task !== 'registry' || path !== 'self') return undefined;
      return { record: 'registry', cluster, agent };
    case 'chain':
      if (agent !== 'roster' || task !== 'membership' || !EPOCH.test(path)) return undefined;
      return { record: 'membership', cluster, epoch: Number(path) as Epoch };
    case 'slurp':
      if (agent !== 'leader' || task !== 'election' || path !== 'current') return undefined;
      return { record: 'leader', cluster };
    case 'sign':
      if (agent !== 'mpc' || !ID.test(task) || path !== 'result') return undefined;
      return { record: 'result', cluster, requestId: decodeId(task) };
    case 'session':
      if (agent !== 'mpc' || !ID.test(task)) return undefined;
      return sessionRecord(cluster, decodeId(task), path);
    default:
      return undefined;
  }
}

function sessionRecord(
  cluster: string,
  sessionId: string,
  path: string,
): ProtocolAddress | undefined {
  if (path === 'proposal') return { record: 'proposal', cluster, sessionId };
  const [folder, name, ...more] = path.split('/');
  const author = field.peerId.safeParse(name);
  if (folder !== 'events' || more.length > 0 || !author.success) return undefined;
  return { record: 'events', cluster, sessionId, author: author.data };
}

const addressOf = (
  agent: string,
  role: string,
  project: string,
  task: string,
  path: string,
): Address => makeAddress({ agent, role, project, task, path });

/** Converts 64 hex digits to 52 base32 characters. */
function encodeId(id: string): string {
  const bytes = fromHex(id);
  assert(bytes?.length === 32, `expected an ID of 64 hex digits, got ${JSON.stringify(id)}`);
  return toBase32(bytes);
}

/** The inverse of {@link encodeId}. */
const decodeId = (name: string): string => toHex(fromBase32(name));
