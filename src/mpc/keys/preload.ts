/**
 * Loads libsecp256k1 as soon as the daemon knows a key on that curve. Loading it for the key's
 * first signature would fail if an upgrade had deleted its files, or too many files were open.
 * @module
 */
import { errorText, toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import { libsecp256k1 } from '../../threshold/groups/libsecp256k1.ts';
import type { KeyInfo } from '../types.ts';

interface Entry {
  readonly key: Pick<KeyInfo, 'suite'>;
}

export function preloadForKeys(
  keyring: { list(): readonly Entry[]; onChange(listener: (entry: Entry) => void): unknown },
  log: Logger,
): void {
  const needsIt = ({ key }: Entry): boolean => key.suite.includes('secp256k1');
  if (keyring.list().some(needsIt)) libsecp256k1();
  keyring.onChange((entry) => {
    try {
      if (needsIt(entry)) libsecp256k1();
    } catch (error) {
      // The keyring's other listeners must still run.
      const { hint } = toBzzzError(error);
      log.error({ error: errorText(error), hint }, 'this host cannot use secp256k1 keys');
    }
  });
}
