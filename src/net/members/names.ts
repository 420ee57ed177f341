/**
 * Tracks the members' display names. The roster (the signed member list) records the name that a
 * host joined with, but an operator can rename the host with `BZZZ_NODE_NAME`. Hosts announce their
 * current names to each other. Announced names are stored on disk, so that they are known after a
 * restart even if their hosts are offline.
 *
 * Names are self-asserted and need not be unique. Use them only in commands and operator-facing
 * text, never for authorization.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import { isMemberName, rosterField } from '../../roster/fields.ts';
import { isPeerId, matchesMember, shortNameOf } from '../../roster/reference.ts';
import type { RosterView } from '../../roster/types.ts';
import type { NetEnv } from '../common/env.ts';

/** A member and its names. */
export interface NamedMember {
  readonly peerId: PeerId;
  /** The name that it last announced, or else the name in the roster. */
  readonly name?: string;
  /** The name in the roster, if the host has since been renamed. Commands accept both. */
  readonly formerName?: string;
}

export interface MemberNamesDeps extends NetEnv {
  readonly self: PeerId;
  /** This host's current name. */
  readonly ownName: string | undefined;
  readonly roster: () => RosterView;
  readonly store: KeyValue;
}

const KEY = 'names';
/** Changes within this window are saved in one write. */
const SAVE_MS = 1_000;
const STORED_BYTES = LIMITS.rosterMembers * (LIMITS.nameBytes + 96);

const storedSchema = z
  .array(wireObject({ peer: field.peerId, name: rosterField.memberName }))
  .max(LIMITS.rosterMembers);

/** Call `load` to restore the names from earlier runs. */
export class MemberNames {
  readonly #deps: MemberNamesDeps;
  readonly #announced = new Map<PeerId, string>();
  readonly #save: Timer;
  #saving: Promise<void> = Promise.resolve();

  constructor(deps: MemberNamesDeps) {
    this.#deps = deps;
    this.#save = new Timer(deps.clock);
    this.record(deps.self, deps.ownName);
  }

  /** Loads the stored names, without overwriting newer ones. A corrupt record is ignored. */
  async load(): Promise<void> {
    const bytes = await this.#deps.store.get(KEY);
    if (bytes === undefined) return;
    try {
      for (const { peer, name } of decode('stored names', storedSchema, bytes, STORED_BYTES)) {
        if (!this.#announced.has(peer)) this.#announced.set(peer, name);
      }
    } catch (thrown) {
      const reason = toBzzzError(thrown).message;
      this.#deps.log.warn(
        { reason, hint: CHECK_DISK },
        'the stored host names are corrupt; using the names from the roster',
      );
    }
  }

  async stop(): Promise<void> {
    if (this.#save.isPending) this.#store();
    await this.#saving;
  }

  /** Records an announced name. Invalid names are ignored, because they may be unsafe to print. */
  record(peer: PeerId, name: string | undefined): void {
    if (name === undefined || !isMemberName(name) || this.#announced.get(peer) === name) return;
    this.#announced.set(peer, name);
    if (peer === this.#deps.self || this.#save.isPending) return;
    this.#save.set(SAVE_MS, () => this.#store());
  }

  list(): readonly NamedMember[] {
    return [...this.#deps.roster().members.keys()].map((peer) => this.of(peer));
  }

  /** The most recently removed hosts, which keys, sessions and the audit log may still mention. */
  removed(): readonly NamedMember[] {
    const all = [...this.#deps.roster().formerMembers.keys()];
    return all.slice(-LIMITS.rosterMembers).map((peer) => this.of(peer));
  }

  /** The name of a present or former member in a form that commands accept. */
  reference(peerId: PeerId): string {
    const isMember = this.#deps.roster().members.has(peerId);
    return shortNameOf(isMember ? this.list() : [...this.list(), ...this.removed()], peerId);
  }

  of(peerId: PeerId): NamedMember {
    const { members, formerMembers } = this.#deps.roster();
    const admittedAs = (members.get(peerId) ?? formerMembers.get(peerId))?.name;
    const announced = this.#announced.get(peerId) ?? admittedAs;
    const isNew = announced !== undefined && announced !== admittedAs;
    const name = isNew && this.#isReserved(announced) ? admittedAs : announced;
    if (name === undefined) return { peerId };
    const isRenamed = admittedAs !== undefined && admittedAs !== name;
    return { peerId, name, ...(isRenamed ? { formerName: admittedAs } : {}) };
  }

  /**
   * A hardened cluster reserves the members' endorsed names and their IDs. A host could otherwise
   * appear under another's name in warnings, and make that name ambiguous in commands.
   */
  #isReserved(name: string): boolean {
    const { members, hardenedAt } = this.#deps.roster();
    return (
      hardenedAt !== undefined && (isPeerId(name) || matchesMember([...members.values()], name))
    );
  }

  #store(): void {
    this.#save.clear();

    const { roster, self, store, log } = this.#deps;
    const { members, formerMembers } = roster();
    const kept = new Set([...formerMembers.keys(), ...members.keys()].slice(-LIMITS.rosterMembers));
    for (const peer of this.#announced.keys()) {
      if (peer !== self && !kept.has(peer)) this.#announced.delete(peer);
    }
    const others = [...this.#announced].filter(([peer]) => peer !== self);
    const names = others.map(([peer, name]) => ({ peer, name }));
    this.#saving = store.put(KEY, encode(names), { retry: true }).catch((thrown: unknown) => {
      log.warn({ error: errorText(thrown), hint: CHECK_DISK }, 'failed to store host names');
    });
  }
}
