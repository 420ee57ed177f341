/**
 * Feature tags, which let hosts of different versions work in one cluster. Each host announces a
 * tag for every message format that was added after the first release. A host must not send a
 * format to a peer that did not announce its tag.
 *
 * | tag       | a host that announces it                                                 |
 * | --------- | ------------------------------------------------------------------------ |
 * | `wire/2`  | skips unknown fields in messages, except for those listed in `must`      |
 * | `keys/2`  | reads certificates of form 3 and key proposals `v: 2`, and answers the   |
 * |           | topic `mpc/change`                                                       |
 * | `jobs/2`  | answers, as the leader, whether a member owns a job (`jobs/owner`)       |
 * | `rm/1`    | accepts members' statements on whether they want a large content kept,   |
 * |           | and deletes content that no member wants                                 |
 * | `relay/1` | passes on connections between two members that cannot dial each other,   |
 * |           | and takes such connections                                               |
 * | `audit/1` | remembers the seals of members' audit logs (`audit/seal`), and gives     |
 * |           | each member its own back (`audit/seals`)                                 |
 * | `dial/1`  | dials a member that asks for it, to tell it whether it can be reached    |
 * | `echo/1`  | answers announcements that name it (`announce/heard`)                    |
 * | `versions/1` | keeps the versions at addresses, and exchanges them (`versions/…`)    |
 * | `registry/1` | says what it heard last of a member (`announce/ask`)                  |
 * | `sessions/1` | stores what parties left of key sessions (records `/ucxl/t/…`)        |
 * | `forms/1` | reads what it signs, also from `shown` in proposals, and checks which    |
 * |           | forms of messages a key may sign; gets messages above 1 MiB in pieces    |
 * | `forms/2` | knows the rule limits `purpose`, `extension`, `sub`, `command`, `source` |
 * | `keys/3`  | follows the key history rule: answers `mpc/key-state`, pages `mpc/certs` |
 * |           | by key id, and checks the `link` that a proposal names                   |
 * | `checkpoints/1` | signs and returns checkpoints of version feeds (`versions/follow`) |
 * | `meta/1`  | reads the requester's note (`meta`) beside a signing proposal            |
 *
 * @module
 */
import type { PeerId } from './brands.ts';

/** All tags of this version, oldest first. */
export const TAGS = [
  'wire/2',
  'keys/2',
  'jobs/2',
  'rm/1',
  'relay/1',
  'audit/1',
  'dial/1',
  'echo/1',
  'versions/1',
  'registry/1',
  'sessions/1',
  'forms/1',
  'forms/2',
  'keys/3',
  'checkpoints/1',
  'meta/1',
] as const;

export type Tag = (typeof TAGS)[number];

/** Which members support a tag, by their newest announcements. */
export interface TagSupport {
  /** Always true for this host; false for a host without an announcement. */
  supports(peer: PeerId, tag: Tag): boolean;
  /** Whether every member does. To be asked before sending over gossip, which reaches all. */
  allSupport(tag: Tag): boolean;
}

/** The dependencies of {@link tagSupport}. */
export interface TagSupportDeps {
  readonly self: PeerId;
  readonly members: () => Iterable<PeerId>;
  /** The tags in a member's newest announcement; undefined if there is none. */
  readonly announced: (peer: PeerId) => readonly string[] | undefined;
}

/** Reads the announcements at every call, because a host may restart with another version. */
export function tagSupport({ self, members, announced }: TagSupportDeps): TagSupport {
  const supports = (peer: PeerId, tag: Tag): boolean =>
    peer === self || (announced(peer)?.includes(tag) ?? false);
  return {
    supports,
    allSupport: (tag) => [...members()].every((peer) => supports(peer, tag)),
  };
}
