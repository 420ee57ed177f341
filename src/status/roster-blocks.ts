/**
 * Warnings about the two states in which a faulty voter can leave the roster unable to change: a fork
 * (roster/fork.ts), and exhausted election terms (election/machine/term-ceiling.ts). Their commands
 * have peer IDs, because hosts choose their own names.
 * @module
 */
import type { PeerId, Term } from '../base/brands.ts';
import { joinNames } from '../base/counted.ts';
import { type Fix, quoting, run, type Warning, warning } from '../base/warning.ts';
import { isExhaustedTerm } from '../election/machine/term-ceiling.ts';
import type { Node } from '../node/node.ts';
import type { Chain } from '../roster/chain.ts';
import type { Fork } from '../roster/fork.ts';
import { recoverCommand } from '../roster/recover-command.ts';
import { shortNameOf } from '../roster/reference.ts';
import { type RollbackRequest, rollbackWithout } from '../roster/rollback.ts';

type NameOf = (peer: PeerId) => string;

export function rosterBlocks({ roster, network, leadership, deps }: Node): readonly Warning[] {
  const { chain, fork } = roster;
  // A pending rollback has its own warning.
  if (chain.abandoned !== undefined || !roster.checkpointReached) return [];
  const { names } = network;
  const nameOf: NameOf = (peer) => shortNameOf([...names.list(), ...names.removed()], peer);
  // The rollback of a fork also restores the terms.
  if (fork?.rollback !== undefined) return [forkWarning(fork, nameOf)];
  const term = leadership.isEnabled ? leadership.election.term : chain.view.term;
  return [
    ...exhaustionWarnings(chain, term, deps.clock.wallMs(), nameOf),
    ...(fork === undefined ? [] : [forkWarning(fork, nameOf)]),
  ];
}

function rollbackFix(request: RollbackRequest | undefined, fromEpoch: number | 'EPOCH'): Fix {
  if (request === undefined) {
    return quoting(
      'compare the output of `bzzz roster history --full` on all hosts, and decide which hosts to keep. On each of them, run',
      recoverCommand({ voters: ['HOST,...'], fromEpoch, without: ['HOST'] }),
    );
  }
  return run(
    recoverCommand(request),
    ' on every host that stays. If one of these voters is lost or untrusted, list it in --without instead',
  );
}

export function forkWarning(
  { epoch, peer, equivocators, rollback }: Fork,
  nameOf: NameOf,
): Warning {
  const blame =
    equivocators.length > 0 ? `, and ${joinNames(equivocators.map(nameOf))} signed both` : '';
  return warning(
    'roster-fork',
    `the roster has forked: this host and ${nameOf(peer)} have different entries for epoch ${epoch}${blame}`,
    equivocators.includes(peer)
      ? quoting(
          'that host is compromised or runs from an old disk, so remove it with',
          `sudo bzzz roster remove ${peer}`,
        )
      : rollbackFix(rollback, 'EPOCH'),
  );
}

/** @param term this host's election term. */
export function exhaustionWarnings(
  chain: Chain,
  term: Term,
  wallMs: number,
  nameOf: NameOf,
): readonly Warning[] {
  if (!isExhaustedTerm(term, wallMs)) return [];
  const { founder, epoch, members } = chain.view;
  // Once there has been a second voter, the signer of an entry may only have adopted its term.
  const first = chain.links.find(
    ({ entry, voters }) => voters.join() !== founder || isExhaustedTerm(entry.body.term, wallMs),
  );
  const isFounder = first?.voters.join() === founder && members.has(founder);
  const cause = isFounder
    ? `${nameOf(founder)} signed a roster entry with a false term`
    : "a voter has announced a false term, or this host's clock was set back";
  return [
    warning(
      'terms-exhausted',
      `election term ${term} is too high for further elections (${cause})`,
      rollbackFix(isFounder ? rollbackWithout(chain, [founder]) : undefined, epoch),
    ),
  ];
}
