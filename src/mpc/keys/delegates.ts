/**
 * Facts and hints about keys with delegates. A delegate's share is in its operator's file
 * (memory-shares.ts), and serves only for signing. It cannot be repaired, refreshed or backed up.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { reshareCommand } from '../request-errors.ts';
import type { KeyInfo, Party } from '../types.ts';

interface Holders extends Pick<KeyInfo, 'name' | 'threshold'> {
  readonly parties: readonly Pick<Party, 'role'>[];
}

export const isDelegate = ({ parties }: Pick<KeyInfo, 'parties'>, peer: PeerId): boolean =>
  parties.some(({ peerId, role }) => peerId === peer && role === 'delegate');

/** Whether too few holders are persistent to agree on any change of the key. */
export const isEphemeral = ({ threshold, parties }: Holders): boolean =>
  parties.filter(({ role }) => role === 'persistent').length < threshold;

/** Says how to do without a key's delegates and temporary holders. */
export const persistentHoldersHint = (key: Holders): string =>
  isEphemeral(key)
    ? 'create a new key, because this one has too few persistent holders for a reshare'
    : `move the key to persistent hosts with \`${reshareCommand(key)}\`, which keeps its public key`;

export const isRefreshable = ({ parties }: Pick<Holders, 'parties'>): boolean =>
  parties.every(({ role }) => role === 'persistent');

/** Says how to replace a key's shares. */
export const newSharesHint = (key: Holders): string =>
  isRefreshable(key) ? `run \`bzzz key refresh ${key.name}\`` : persistentHoldersHint(key);

export const supplyShareHint = ({ name }: Holders): string =>
  `to use an exported share, run \`bzzz sign ${name} --file FILE --share FILE\` on its delegate`;
