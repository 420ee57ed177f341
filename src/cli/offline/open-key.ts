/**
 * The first step of `offline sign` and `offline decrypt`: gets a key's shares from the files on the
 * command line, and tells the user what that means.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { verbOf } from '../../mpc/types.ts';
import { systemRandom } from '../../system/system.ts';
import type { Context } from '../terminal/context.ts';
import { type Quorum, selectQuorum } from './quorum.ts';
import { findKey } from './share-set.ts';
import { readSources, type SourceOptions } from './sources.ts';

/**
 * Returns a threshold of a key's shares, and wipes all other shares in the files.
 * @throws NOT_SUPPORTED if the key has the other use; the errors of `readSources`, `findKey` and
 * `selectQuorum`.
 */
export async function openKey(
  context: Context,
  nameOrId: string,
  use: 'sign' | 'decrypt',
  options: SourceOptions,
): Promise<Quorum> {
  using set = await readSources(context, options, { only: nameOrId });
  const found = findKey(set, set.keys(), nameOrId);
  const { name, suite } = found.newest.key;
  if (verbOf(suite) !== use) {
    throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot ${use}`, {
      why: `${suite} keys only ${verbOf(suite)}`,
      hint: 'run `bzzz backup verify FILE` or `bzzz snapshot verify FILE` to list the keys and their suites',
    });
  }
  const quorum = selectQuorum(set, found, systemRandom);
  const warnings = [
    `this machine sees enough shares to compute the private key of ${name}`,
    "the key's rules and approvals are not applied, and no audit log records this use",
    ...(found.isRetired ? [`key ${name} is retired`] : []),
  ];
  context.warnAlways(warnings);
  return quorum;
}
