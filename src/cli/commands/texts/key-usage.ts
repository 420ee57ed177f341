/**
 * Fetches and formats what still depends on a key, for the commands that make it unusable.
 * @module
 */
import { toBzzzError } from '../../../base/errors.ts';
import { escapeText } from '../../../base/escape.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { type Detail, row } from '../../../mpc/review/detail.ts';
import type { KeyUsageResponse } from '../../../schemas/key-usage-schemas.ts';
import { dataLossRows } from '../../../status/key-usage-details.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { visible, WIDTH } from '../../terminal/text.ts';
import { detailsText } from './details-text.ts';

export type Usage = KeyUsageResponse | { readonly details: readonly Detail[] };

/**
 * If there is no report, the result has only details that say so. A compromised key must be
 * retirable even if the daemon is too slow for the report.
 */
export async function fetchUsage(client: ControlClient, key: KeyView): Promise<Usage> {
  try {
    return await client.invoke('GET /v1/keys/{name}/usage', { path: { name: key.keyId } });
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    const reason = `the use of the key: ${escapeText(message)}`;
    return { details: [row('not checked', reason), ...dataLossRows(key)] };
  }
}

export const usageText = ({ name }: KeyView, { details }: Usage): string =>
  `What depends on key ${visible(name)}:\n${detailsText(details, WIDTH + 10)}`;

export const fetchUsageText = async (client: ControlClient, key: KeyView): Promise<string> =>
  usageText(key, await fetchUsage(client, key));
