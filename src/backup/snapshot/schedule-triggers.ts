/**
 * Decides which changes in the cluster call for an automatic snapshot. Refreshes and stored files do
 * not: a snapshot outlives refreshes, and files are saved daily. The same goes for issued
 * certificates and renewed revocation lists.
 * @module
 */
import { sha256, toHex } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import type { Authorities } from '../../ca/service/authorities.ts';
import type { CaState } from '../../ca/state/ca-state.ts';
import type { LiveSettings } from '../../config/live-settings.ts';
import type { Keyring } from '../../mpc/keys/keyring.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { RosterService } from '../../roster/service.ts';
import type { ScheduleDeps } from './schedule.ts';

interface TriggerDeps {
  readonly roster: RosterService;
  readonly keyring: Keyring;
  readonly party: Pick<Party, 'protection' | 'sealSets' | 'isMaintainedByDefault'>;
  readonly authorities: Pick<Authorities, 'list' | 'onChange'>;
  readonly settings: LiveSettings;
  /** The directory for `snapshot.dir: auto`. */
  readonly defaultDir: string;
}

const hashOf = (value: unknown): string => toHex(sha256(encode(value)));

export const caFingerprint = ({ key, chain, lists: { state } }: CaState): string =>
  hashOf([
    key.keyId,
    chain?.certificates ?? [],
    state.newest !== undefined,
    [...state.entries.keys()].sort(),
  ]);

export function snapshotTriggers({
  roster,
  keyring,
  party,
  authorities,
  settings,
  defaultDir,
}: TriggerDeps): Pick<ScheduleDeps, 'fingerprint' | 'subscribe' | 'settings'> {
  const { protection, sealSets } = party;
  const dirOf = (setting: string): string | undefined => {
    if (setting !== 'auto') return setting === 'off' ? undefined : setting;
    const isPersistent = roster.view.members.get(roster.self)?.role === 'persistent';
    return isPersistent && party.isMaintainedByDefault ? defaultDir : undefined;
  };
  return {
    settings() {
      const { snapshotDir, snapshotKeep } = settings.current;
      return { snapshotDir: dirOf(snapshotDir), snapshotKeep };
    },
    subscribe: (listener) => [
      ...[roster, keyring, protection, sealSets, settings].map((source) =>
        source.onChange(listener),
      ),
      authorities.onChange((_, change) => {
        if (change !== 'inventory') listener();
      }),
    ],
    fingerprint() {
      if (roster.status !== 'member') return undefined;
      const keys = keyring.list().filter(({ retirement }) => retirement === undefined);
      const uncovered = keys
        .filter(
          (one) => !sealSets.isInOwnSnapshot(one) && sealSets.store.missing(one.key).length === 0,
        )
        .map(({ key }) => key.keyId);
      const state = hashOf([
        roster.view.epoch,
        [...roster.view.members.keys()].sort(),
        keys.map(({ key, configHash }) => key.keyId + configHash).sort(),
        protection.list,
        // A host seal changes with its host's tokens and access list.
        protection.list.map(({ peerId }) => sealSets.hosts.get(peerId)?.seal ?? null),
        ...authorities
          .list()
          .map(({ state: ca }) => caFingerprint(ca))
          .sort(),
      ]);
      return { state, uncovered: uncovered.length === 0 ? '' : hashOf(uncovered.sort()) };
    },
  };
}
