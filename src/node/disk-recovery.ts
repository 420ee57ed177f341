/**
 * Catch-up after a disk failure. A host that could not use its database has dropped what its peers
 * sent, like one that was offline. Its connections stayed open, however, so nothing triggers the
 * exchanges that follow a restart. This task runs them when the database works again.
 * @module
 */
import { errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Env } from '../base/ports.ts';
import { Task } from '../base/task.ts';
import type { NodeComponents } from './assembly.ts';
import type { InitialSetup } from './initial-setup.ts';

/** The minimum interval between passes, in case the disk keeps failing and recovering. */
const COOLDOWN_MS = 5_000;

interface Components
  extends Pick<
    NodeComponents,
    'store' | 'network' | 'party' | 'authorities' | 'listenerCertificates'
  > {
  readonly initialSetup: InitialSetup;
}

/** Returns the task, which the caller starts and stops. */
export function diskRecovery(node: Components, { clock, log }: Pick<Env, 'clock' | 'log'>): Task {
  const { store, network, party, authorities, listenerCertificates, initialSetup } = node;
  let isDue = false;
  const catchUp = async (): Promise<void> => {
    isDue = false;
    for (const peer of network.direct.connected()) void network.admission.exchange(peer);
    party.diskRecovered();
    await initialSetup.bindWaitingLines();
    await authorities.keysChanged();
    for (const authority of authorities.list()) authority.wake();
    await listenerCertificates.update();
  };
  const task = new Task(clock, async ({ wait, sleep }) => {
    // A step that the disk interrupts is repeated, because the store reports another recovery.
    while (isDue || (await wait())) {
      if (!isDue) continue;
      await catchUp().catch((thrown: unknown) => {
        log.warn(
          { error: errorText(thrown), hint: CHECK_DISK },
          'failed to catch up after a disk error',
        );
      });
      if (!(await sleep(COOLDOWN_MS))) return;
    }
  });
  store.onRecovered(() => {
    isDue = true;
    task.wake();
  });
  return task;
}
