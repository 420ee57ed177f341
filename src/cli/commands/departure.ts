/**
 * What `leave`, `roster remove` and `roster replace` have in common: the progress of the handover, and
 * the reports of data loss before and after it.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { DataLoss } from '../../schemas/schemas.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { displayName } from '../terminal/file-arguments.ts';
import type { OnProgress } from '../terminal/routes.ts';
import { visible } from '../terminal/text.ts';
import { SLOW_MS } from '../terminal/while-waiting.ts';

export const FORCE = [
  '--force',
  'Skip the handover, and proceed even if files or keys are lost',
] as const;

export interface DepartureFlags {
  readonly yes?: string;
  readonly force?: boolean;
}

/**
 * Shows the progress of a request that waits for a handover. Without `--timeout`, the request may take
 * as long as the daemon reports progress.
 */
export function withHandover<T>(
  context: Context,
  request: (call: { readonly onProgress?: OnProgress }) => Promise<T>,
): Promise<T> {
  if (context.timeoutMs !== undefined) return request({});
  return withByteProgress(
    context,
    'handing over data',
    (show) => request({ onProgress: (_phase, bytes) => show(bytes) }),
    SLOW_MS,
  );
}

const WRITES: Readonly<Record<DataLoss['writes'], string | undefined>> = {
  none: undefined,
  'below-quorum': 'recent writes that had not reached a quorum',
  any: 'recent writes, even those that had reached a quorum',
};

const filesText = ({ count, complete }: DataLoss): string =>
  `${complete ? '' : 'at least '}${counted(count, 'file')}`;

/**
 * Describes the data that a removal puts at risk, in complete lines. It reports a failure in the text,
 * because nothing may prevent the removal of a stolen host.
 */
export async function riskText(
  client: ControlClient,
  peers: readonly string[],
  force = false,
): Promise<string> {
  try {
    const query = { hosts: peers.join(), ...(force && { force }) };
    const { loss } = await client.invoke('GET /v1/roster/loss', { query });
    if (loss === undefined) return '';
    const writes = WRITES[loss.writes];
    const outcome = force
      ? 'It will be lost unless an offline host has it'
      : 'The removal will be refused unless the host hands it over';
    return [
      loss.count > 0 && `No other online host has the content of ${filesText(loss)}. ${outcome}.\n`,
      writes && `Without a handover, the cluster may lose ${writes}.\n`,
      !loss.complete && 'There was not enough time to check every file for other replicas.\n',
    ]
      .filter(Boolean)
      .join('');
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    return `Cannot check for data loss: ${visible(message)}.\n`;
  }
}

/** Lists what a removal has lost. With `--json`, the result has it instead. */
export function warnOfLoss(context: Context, loss: DataLoss | undefined): void {
  if (loss === undefined) return;
  const { count, files, complete } = loss;
  const writes = WRITES[loss.writes];
  const recovery =
    'to recover what only the removed host has, invite it again with its data directory and run `bzzz leave` there, unless it was stolen or compromised';
  context.warn([
    ...files.map(({ address, version }) => `lost ${displayName(address)} (version ${version})`),
    ...(count > 0 ? [`no remaining online host has the content of ${filesText(loss)}`] : []),
    ...(complete ? [] : ['the search for lost files timed out; run `bzzz doctor` to repeat it']),
    ...(writes ? [`there was no complete handover, so the cluster may have lost ${writes}`] : []),
    ...(count > 0 || writes ? [recovery] : []),
  ]);
}
