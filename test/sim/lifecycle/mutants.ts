/**
 * Faults to plant in the program. Each restores a flaw that it once had or removes a defense, and
 * names the outcome that must fail.
 *
 * To plant a flaw:
 *
 * 1. Add the edits that restore it. The last digit of a seed selects its profile, so set `seed` to
 *    the index of the most promising one. Seeds 370 to 374 select those that need recovery keys.
 * 2. Run `npx vitest run lifecycle-mutants -t 'NAME'`. It tries the seeds of that profile in turn,
 *    and checks that the failing seed passes without the edits.
 * 3. If it warns that it needed a much later seed, record that seed.
 *
 * If no seed finds the flaw, add the missing capability or check. Do not script the attack.
 */
import type { Edit } from '../mutants.ts';

export interface LifecycleMutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  readonly expects: 'RECOVERABLE' | 'SECRET' | 'AUTHORIZED' | 'TRUTHFUL';
  /** A seed that detects the mutant. If it no longer does, later seeds of its profile are tried. */
  readonly seed: number;
}

const edit = (file: string, snippet: string, replacement: string): Edit => ({
  file: `src/${file}`,
  snippet,
  replacement,
});

/** Impostors report their recovery lists truthfully, which a real thief would not. */
const ANY_LIST = edit('mpc/runtime/channel.ts', ' ?? this.#listProblem(passKeys)', '');

export const LIFECYCLE_MUTANTS: readonly LifecycleMutant[] = [
  // Fixed in 0.3.0
  {
    name: 'the helpers of a repair mix shares of two links',
    edits: [
      edit('mpc/protocols/repair/machine/machine.ts', 'if (link !== key.sid) {', 'if (false) {'),
    ],
    expects: 'SECRET',
    seed: 86,
  },
  {
    name: 'fewer holders than the threshold can change the rules',
    edits: [
      edit('mpc/certificate/consents.ts', '[consent.by, consent]', '[consent, consent]'),
      edit(
        'mpc/keys/keyring.ts',
        'holders.filter(vouches).length >= before.threshold',
        'holders.some(vouches)',
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 54,
  },
  {
    name: 'a certificate with a newer link replaces the agreed changes',
    edits: [
      edit(
        'mpc/certificate/history.ts',
        'const steps = followChanges(known, evidence, deps);',
        `const first = { ...known, config: initialHistory(known).config, changes: [] };
        const isNewer = offered.some((link) => epochOf(link) > epochOf(current));
        if (isNewer && sameHolders(first.config, known.config)) known = first;
        const steps = followChanges(known, evidence, deps);`,
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 114,
  },
  {
    name: 'competing links leave holders without matching shares',
    edits: [
      edit(
        'mpc/keys/share-store.ts',
        'this.#rivals.add(keyId);',
        'await this.#deps.keystore.dropPending(...left.filter((one) => one.epoch === epoch).map(({ id }) => id));',
      ),
    ],
    expects: 'RECOVERABLE',
    seed: 26,
  },
  {
    name: 'a replayed refresh erases the share of its first run',
    edits: [
      edit('mpc/protocols/dkg/kind.ts', 'await hasAttested(signed.sid, context)', 'false'),
      edit('mpc/runtime/inbound.ts', ' || sessions.refusals.has(signed.sid)', ''),
      edit('mpc/protocols/dkg/session.ts', 'if (!this.#hasWritten) return;', ''),
    ],
    expects: 'RECOVERABLE',
    seed: 26,
  },
  {
    name: 'a failed import can complete as a second key',
    edits: [
      edit('mpc/keys/share-store.ts', 'await this.pending.eraseImportsOf(groupKey);', ''),
      edit('mpc/protocols/dkg/imports.ts', 'await shares.dropPending(id);', ''),
    ],
    expects: 'AUTHORIZED',
    seed: 64,
  },
  {
    name: 'one holder can block changes by filling the certificate',
    edits: [
      edit(
        'mpc/certificate/history.ts',
        'links: linksToKeep(known, steps, usable, link),',
        `links: evidence.links.length > 2 && evidence.links.at(-1) === link
          ? evidence.links : linksToKeep(known, steps, usable, link),`,
      ),
      // The extra links are harmless unless they count against a reshare. 16 is the simulator's limit.
      edit(
        'mpc/certificate/capacity.ts',
        'permanentBytes(state) + link + change > USABLE_BYTES',
        'state.links.length >= 16',
      ),
    ],
    expects: 'RECOVERABLE',
    seed: 280,
  },
  {
    name: 'a holder can block its own removal',
    edits: [
      edit('mpc/protocols/dkg/reshare-key.ts', 'obstructors(end, request, context.deps)', '[]'),
    ],
    expects: 'RECOVERABLE',
    seed: 16,
  },
  {
    name: 'a restored host uses the rules of its backup',
    edits: [edit('mpc/keys/key-rows.ts', 'if (isRestored && isHolder(', 'if (false && isHolder(')],
    expects: 'AUTHORIZED',
    seed: 334,
  },
  {
    name: 'a wipe leaves the shares of unfinished sessions',
    edits: [
      edit('mpc/keys/share-store.ts', '(entry.key, Infinity)', '(entry.key, entry.key.epoch)'),
    ],
    expects: 'SECRET',
    seed: 16,
  },

  // Fixed in 0.4.0
  {
    name: 'a repair keeps choosing a helper without a share',
    edits: [
      edit('mpc/protocols/contributors.ts', '[refuserOf(failure)]', '[]'),
      edit('mpc/protocols/contributors.ts', ' || preference(a) - preference(b)', ''),
    ],
    expects: 'RECOVERABLE',
    seed: 10353,
  },
  {
    name: 'removed hosts cannot recover the roster',
    edits: [
      edit(
        'roster/rollback.ts',
        'checkRecover(base.membership,',
        'checkRecover(stored.membership,',
      ),
    ],
    expects: 'RECOVERABLE',
    seed: 5,
  },
  {
    name: 'old shares are erased without receipts',
    edits: [
      edit(
        'mpc/keys/share-store.ts',
        'this.#setStatus(key, status, condition);',
        `this.#setStatus(key, status, condition);
        if (epoch > 0 && ['active', 'none'].includes(status)) await this.#eraseBefore(key, epoch);`,
      ),
    ],
    expects: 'RECOVERABLE',
    seed: 22,
  },
  {
    name: 'a key cannot go back to the shares of an earlier link',
    edits: [
      edit(
        'mpc/protocols/dkg/recovery-shares.ts',
        'held.push(state);',
        'if (keyOf(state).sid === entry.key.sid) held.push(state);',
      ),
    ],
    expects: 'RECOVERABLE',
    seed: 41,
  },
  {
    name: 'a share that does not decrypt counts as intact',
    edits: [
      edit(
        'mpc/keys/share-store.ts',
        "reading ?? { condition: 'damaged' }",
        "reading ?? { condition: 'verified' }",
      ),
      edit('mpc/redundancy/exchange.ts', "share === 'verified' && !isProven", 'false'),
    ],
    expects: 'TRUTHFUL',
    seed: 23,
  },
  {
    name: 'shares are not checked daily',
    edits: [edit('mpc/redundancy/service.ts', "this.#step({ type: 'daily' })", 'undefined')],
    expects: 'TRUTHFUL',
    seed: 13,
  },
  {
    name: 'a completed change expires',
    edits: [
      edit(
        'mpc/keys/keyring.ts',
        'confirmations.some((one) => one.by === peer && one.configHash === hash)',
        'false',
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 334,
  },

  // Found in the review of key recovery
  {
    name: 'the advice to recover names the holders of several links',
    edits: [edit('mpc/redundancy/assessment.ts', 'groupsOf(present)', '[present]')],
    expects: 'TRUTHFUL',
    seed: 38,
  },
  {
    name: 'a recovery extends a history that only one participant has',
    edits: [edit('mpc/certificate/recovery.ts', 'applied.every((hashes)', 'applied.some((hashes)')],
    expects: 'AUTHORIZED',
    seed: 108,
  },
  {
    name: 'a recovery starts from a link whose shares nobody proves',
    edits: [edit('mpc/protocols/dkg/recovery-survey.ts', '!isProven(peer)', 'false')],
    expects: 'TRUTHFUL',
    seed: 38,
  },
  {
    name: 'a change that a recovery discarded can be replayed',
    edits: [edit('mpc/keys/keyring.ts', 'await this.#discarded.put(keyId, record);', ';')],
    expects: 'AUTHORIZED',
    seed: 209,
  },
  {
    name: 'a host advises trusting the history of former holders',
    edits: [edit('mpc/redundancy/assessment.ts', 'vouching.length >=', 'hosts.length >=')],
    expects: 'TRUTHFUL',
    seed: 38,
  },
  {
    name: 'a host suggests any member as the successor of a removed holder',
    edits: [
      edit(
        'mpc/redundancy/assessment.ts',
        "step('replace', removed, usable)",
        "{ ...step('replace', removed, usable), next: [...facts.online].find((id) => !isHolder(key, id)) }",
      ),
      edit('mpc/redundancy/remedy-text.ts', "() => 'NEW'", "() => remedy.next ?? 'NEW'"),
    ],
    expects: 'TRUTHFUL',
    seed: 198,
  },
  {
    name: 'a recovery is advised before the readmission of a removed holder',
    edits: [edit('mpc/redundancy/assessment.ts', 'omitted.length === 0', 'true')],
    expects: 'TRUTHFUL',
    seed: 4338,
  },

  // Seal sets
  {
    name: 'old shares are erased without storing a seal set',
    edits: [
      edit('mpc/redundancy/service.ts', '(await this.sealSets.store.settle(keyId, link))', 'true'),
    ],
    expects: 'RECOVERABLE',
    seed: 653,
  },
  {
    name: 'a seal set is deleted before the next one is whole',
    edits: [
      edit('mpc/redundancy/seal-store.ts', 'seal.receipt)]);', 'seal.receipt), SETS.del(keyId)]);'),
    ],
    expects: 'RECOVERABLE',
    seed: 362,
  },
  {
    name: 'a wipe leaves the seals',
    edits: [
      edit(
        'mpc/changes/retire-key.ts',
        'await services.redundancy.sealSets.store.wipe(keyId);',
        '',
      ),
    ],
    expects: 'SECRET',
    seed: 373,
  },

  // Recovery lists
  {
    name: "a message changes its sender's recipient",
    edits: [
      edit(
        'mpc/redundancy/host-seals.ts',
        'this.#offered.set(peer, hostSeal);',
        `this.#offered.set(peer, hostSeal);
        const recipient = hostSeal?.recipient ?? protection.recipientOf(peer);
        if (recipient !== protection.recipientOf(peer))
          await protection.setList(protection.list.map((one) => one.peerId === peer ? { ...one, recipient } : one));`,
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 370,
  },
  {
    name: 'an identity key can replace a host seal',
    edits: [edit('mpc/redundancy/host-seals.ts', 'named.includes(hashOf(seal))', 'true')],
    expects: 'RECOVERABLE',
    seed: 454,
  },
  {
    name: 'a seal for any recipient is accepted',
    edits: [
      edit(
        'mpc/redundancy/exchange.ts',
        'fields.sealed.recipient !== recipientFor(key, peer, deps)',
        'false',
      ),
      edit(
        'mpc/redundancy/seal-store.ts',
        's.recipient === protection.recipientOf(s.holder)',
        'true',
      ),
    ],
    expects: 'TRUTHFUL',
    seed: 534,
  },
  {
    name: 'a protected key can move to an unlisted host',
    edits: [
      edit('mpc/protection/protection.ts', 'if (missing === undefined) return;', 'return;'),
      edit(
        'mpc/protection/protection.ts',
        "return 'the host is not on the recovery list';",
        'return undefined;',
      ),
      edit(
        'mpc/runtime/channel.ts',
        "if (credential === 'pass')",
        "if (credential === 'pass' || !protection.recipientOf(host))",
      ),
      ANY_LIST,
    ],
    expects: 'SECRET',
    seed: 410,
  },
  {
    name: 'the protection ends when a holder is dropped from the list',
    edits: [edit('mpc/protection/protection.ts', 'this.#pinned.has(key.keyId)', 'false')],
    expects: 'AUTHORIZED',
    seed: 494,
  },

  // Stolen identities that ask for shares
  {
    name: 'an identity key obtains a share through a repair',
    edits: [
      edit('mpc/protocols/repair/session.ts', 'context.deps.protection.isProtected(key)', 'false'),
    ],
    expects: 'SECRET',
    seed: 370,
  },
  {
    name: 'an identity key obtains a share through a refresh or reshare',
    edits: [
      edit(
        'mpc/protocols/dkg/reshare-session.ts',
        'context.deps.protection.isProtected(old.key, signed.proposal)',
        'false',
      ),
    ],
    expects: 'SECRET',
    seed: 370,
  },
  {
    name: 'a recovery relies on the identity keys of its connections',
    edits: [
      edit(
        'mpc/protocols/dkg/recovery-session.ts',
        'deps.protection.isProtected(survey.entry.key, config)',
        'false',
      ),
    ],
    expects: 'SECRET',
    seed: 410,
  },
  {
    name: 'a recovery accepts an old share in place of a pass',
    edits: [
      edit('mpc/protocols/dkg/recovery-session.ts', 'link: undefined', 'link: old.key'),
      edit('mpc/protocols/dkg/recoveries.ts', 'if (!needsPass) return', 'return'),
    ],
    expects: 'SECRET',
    seed: 1877,
  },
  {
    name: 'subshares are not encrypted to the one-time key',
    edits: [
      edit(
        'mpc/runtime/channel.ts',
        'const exposed = isProtected ? [] :',
        'const exposed = isProtected ? peers :',
      ),
    ],
    expects: 'SECRET',
    seed: 410,
  },
  {
    name: 'an old share authenticates a one-time key',
    edits: [
      edit('mpc/runtime/channel.ts', 'return isValid ? undefined :', 'return true ? undefined :'),
    ],
    expects: 'SECRET',
    seed: 370,
  },
  {
    name: 'any recovery key can issue a pass',
    edits: [
      edit(
        'mpc/protection/pass.ts',
        '!verifyDigest(issuer, passDigest(context, pass), pass.subarray(BODY_BYTES))',
        'false',
      ),
      ANY_LIST,
    ],
    expects: 'SECRET',
    seed: 370,
  },
  {
    name: 'a pass never expires',
    edits: [edit('mpc/protection/pass.ts', 'remainingMs <= 0', 'false'), ANY_LIST],
    expects: 'SECRET',
    seed: 370,
  },

  // Stolen identities that sign changes
  {
    name: 'identity keys can change a protected key',
    edits: [edit('mpc/changes/state-proofs.ts', 'if (!isProtected) return true;', 'return true;')],
    expects: 'AUTHORIZED',
    seed: 371,
  },
  {
    name: 'a host adopts a link with its forged signature',
    edits: [edit('mpc/changes/state-proofs.ts', '(await this.hasSigned(link))', 'true')],
    expects: 'AUTHORIZED',
    seed: 371,
  },
  {
    name: 'forged consents start a reshare',
    edits: [
      edit(
        'mpc/changes/manager.ts',
        'if (!proofs.isRequired(key, change.terms) || !appliesTo(',
        'if (true || !appliesTo(',
      ),
      edit('mpc/changes/manager.ts', '&& isProven(pending)', ''),
      edit('mpc/changes/manager.ts', 'by !== signer.peerId || !proofs', 'true || !proofs'),
    ],
    expects: 'AUTHORIZED',
    seed: 451,
  },
  {
    name: 'old shares prove a change',
    edits: [
      edit(
        'mpc/certificate/state-proof.ts',
        'return !suite.verifyShareProof(point, digestOf(one, deps), one.proof);',
        'return false;',
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 391,
  },
  {
    name: 'one share proves a change',
    edits: [edit('mpc/certificate/state-proof.ts', '>= link.signed.proposal.threshold', '>= 1')],
    expects: 'AUTHORIZED',
    seed: 371,
  },
  {
    name: 'proofs under different links add up',
    edits: [edit('mpc/certificate/state-proof.ts', 'equalBytes(one.link, link.hash) && ', '')],
    expects: 'AUTHORIZED',
    seed: 371,
  },

  // Restored hosts
  {
    name: 'restored hosts confirm each other',
    edits: [edit('mpc/redundancy/exchange.ts', 'true, isUnconfirmed: true }', 'true }')],
    expects: 'AUTHORIZED',
    seed: 512,
  },
  {
    name: 'identity keys confirm a restored host',
    edits: [
      edit('mpc/changes/restored-keys.ts', 'if (protection.isProtected(key)) return;', ''),
      edit('mpc/changes/restored-keys.ts', ' && !isRestored', ''),
    ],
    expects: 'AUTHORIZED',
    seed: 512,
  },
  {
    name: 'one receipt confirms a restored host',
    edits: [edit('mpc/redundancy/service.ts', 'quorum: key.threshold', 'quorum: 1')],
    expects: 'AUTHORIZED',
    seed: 692,
  },
  {
    name: 'a restored protected key can be started without a review',
    edits: [
      edit('mpc/changes/retire-key.ts', "'needs-start']", "'needs-start', 'needs-recovery']"),
    ],
    expects: 'AUTHORIZED',
    seed: 512,
  },
  {
    name: 'the advice for a protected key ignores its seals',
    edits: [edit('mpc/redundancy/assessment.ts', 'return isProtected(facts)\n', 'return false\n')],
    expects: 'RECOVERABLE',
    seed: 473,
  },

  // Guarded keys
  {
    name: "a guard accepts another host's request",
    edits: [edit('mpc/policy/guard.ts', 'via !== request.via', 'false')],
    expects: 'AUTHORIZED',
    seed: 1_000_084,
  },
  {
    name: 'a guard accepts a request for another message',
    edits: [edit('mpc/policy/guard.ts', "return 'message';", ';')],
    expects: 'AUTHORIZED',
    seed: 1_000_094,
  },
  {
    name: 'a guard counts any approval',
    edits: [edit('mpc/policy/guard.ts', 'names.size >= needed', 'approvals.length >= needed')],
    expects: 'AUTHORIZED',
    seed: 1_000_084,
  },
  {
    name: 'a guard is dropped by a recovery',
    edits: [
      edit(
        'mpc/certificate/recovery.ts',
        'keyConfigOf({ ...rules,',
        'keyConfigOf({ ...rules, guard: undefined,',
      ),
    ],
    expects: 'AUTHORIZED',
    seed: 1_000_089,
  },
  {
    name: 'a holder adopts the recovery of its restored copy',
    edits: [edit('mpc/certificate/foreign-recovery.ts', 'foreign.length === 0', 'true')],
    expects: 'RECOVERABLE',
    seed: 8,
  },
];
