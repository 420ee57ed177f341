/**
 * Publishes the entries of the roster (the signed membership log) as records.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { entryRecord } from '../../roster/entry-record.ts';
import type { RosterService } from '../../roster/service.ts';
import { membershipAddress } from '../../ucxl/protocol-addresses.ts';
import type { Records } from './records.ts';

/**
 * Delay before publishing a new roster entry, so that the client that requested the membership
 * change gets its response first.
 */
const PUBLISH_AFTER_MS = 250;

/**
 * How many entries a new leader publishes again. Its predecessor may have died with the only copies of
 * several: hosts that join together add two entries each, within a second.
 */
const REPUBLISHED = 16;

export interface PublishDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * Whether this node is currently responsible for publishing. Otherwise every node would publish
   * the same entries.
   */
  readonly isPublisher: () => boolean;
}

export interface RosterPublisher {
  /** Republishes the newest entries, in case the previous leader failed before publishing them. */
  newest(): void;
  stop(): void;
}

/** Publishes each new roster entry as a record, while `isPublisher` returns true. */
export function publishRoster(
  roster: RosterService,
  records: Records,
  { clock, log, isPublisher }: PublishDeps,
): RosterPublisher {
  const publish = (epoch: number): void => {
    const bytes = entryRecord(roster.chain, epoch);
    if (bytes === undefined || !isPublisher()) return;
    const address = membershipAddress(roster.view.clusterName, epoch);
    records.resolver.publish(address, bytes).catch((error: unknown) => {
      log.warn(
        { epoch, error: errorText(error) },
        'failed to publish a roster entry to the DHT; hosts still receive it directly from each other',
      );
    });
  };
  if (roster.view.epoch === 0) publish(0);
  const waiting = new Set<Cancel>();
  const publishSoon = (epochs: readonly number[]): void => {
    const cancel = clock.after(PUBLISH_AFTER_MS, () => {
      waiting.delete(cancel);
      for (const epoch of epochs) publish(epoch);
    });
    waiting.add(cancel);
  };
  const unsubscribe = roster.onChange((_view, added) => {
    publishSoon(added.map(({ body }) => body.epoch));
  });
  return {
    newest() {
      const { epoch } = roster.view;
      publishSoon(
        Array.from({ length: Math.min(epoch + 1, REPUBLISHED) }, (_, age) => epoch - age),
      );
    },
    stop() {
      unsubscribe();
      for (const cancel of waiting) cancel();
    },
  };
}
