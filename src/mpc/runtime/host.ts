/**
 * What every running session gets from this node. The registry makes the one host; sessions reach
 * nothing else of the party service.
 * @module
 */
import type { PeerId, SessionId } from '../../base/brands.ts';
import type { Ended, Live } from './live.ts';
import type { Services } from './services.ts';
import type { SessionReports } from './session-reports.ts';

type Shared =
  | 'deps'
  | 'options'
  | 'self'
  | 'clusterId'
  | 'shares'
  | 'changes'
  | 'states'
  | 'certificates'
  | 'imports'
  | 'publish'
  | 'background';

/** What a running session may ask of the service. */
export interface Host extends Pick<Services, Shared> {
  /** Session events, for the other hosts and for this host's operator. */
  readonly reports: SessionReports;
  /** Hands an envelope to the network, in order per peer; silence is not an error. */
  send(sid: SessionId, to: readonly PeerId[], envelope: Uint8Array): void;
  /** The machine reported an end, perhaps once more. */
  over(live: Live, end: Ended<object>): void;
}
