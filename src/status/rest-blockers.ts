/**
 * Finds the *rest blockers*: the connected hosts, including this one, that lack the tag `rest/1`.
 * While there is one, the leader of an idle cluster does not slow its heartbeats
 * (election/machine/rest.ts).
 * @module
 */
import { SETTINGS } from '../config/config.ts';
import { ELECTION_TIMING } from '../config/shared.ts';
import type { Announcement } from '../net/announcement.ts';
import type { RestBlocker } from '../net/diagnostics/types.ts';

type Announced = Pick<Announcement, 'peerId' | 'capabilities' | 'settings'>;

/** The parts of a node that `restBlockers` reads. */
interface NodeView {
  readonly leadership: { readonly isEnabled: boolean };
  readonly network: {
    readonly announcer: { self(): Announced };
    peers(): readonly {
      readonly connected: boolean;
      readonly announcement?: Announced | undefined;
    }[];
  };
}

/** Skips a host that has just connected and not announced itself yet. */
export function restBlockers({ leadership, network }: NodeView): readonly RestBlocker[] {
  if (!leadership.isEnabled) return [];
  const others = network
    .peers()
    .flatMap(({ connected, announcement }) => (connected ? (announcement ?? []) : []));
  return [network.announcer.self(), ...others]
    .filter(({ capabilities }) => !capabilities.protocols.includes('rest/1'))
    .map(({ peerId, settings = [] }) => ({
      peerId,
      settings: ELECTION_TIMING.map((key) => SETTINGS[key].yaml).filter((yaml) =>
        settings.some(([name]) => name === yaml),
      ),
    }));
}
