/** Mutation tests for the ECDSA scenarios of the session simulator. */
import type { SessionMutant } from '../mutants.ts';

const folderOf = (file: string): string =>
  file.startsWith('dkls/') ? 'src/threshold' : 'src/mpc/protocols/sign';

const mutant = (
  name: string,
  expects: SessionMutant['expects'],
  seed: number,
  [file, snippet, replacement]: readonly [string, string, string],
): SessionMutant => ({
  name: `ECDSA: ${name}`,
  edits: [{ file: `${folderOf(file)}/${file}`, snippet, replacement }],
  expects,
  seed,
  flags: ['--ecdsa'],
});

export const ECDSA_MUTANTS: readonly SessionMutant[] = [
  mutant('the nonce depends only on the share and the digest', ['N1'], 6, [
    'dkls/signer.ts',
    'const nonce = arena.reduce(arena.own(random.bytes(WIDE_BYTES)));',
    'const nonce = arena.mul(share, arena.reduce(this.#parameters.digest));',
  ]),
  mutant('a repeated list of signers starts the rounds again', ['N2'], 1, [
    'machine/ecdsa-signer.ts',
    'if (!state.ecdsaRounds.isOpen(slot)) {',
    'if (false) {',
  ]),
  mutant("a peer's inputs are not checked", ['OT'], 173, [
    'dkls/signer.ts',
    'if (!isNonceValid || !isKeyValid)',
    'if (false)',
  ]),
  mutant('a revoked setup is replaced at once', ['OT'], 21, [
    'ot-setups.ts',
    'if (penaltyMs > 0) return penaltyMs;',
    '',
  ]),
  mutant('a refresh keeps the setups', ['OT'], 1, [
    'ot-setups.ts',
    '    this.#retire(state);\n    state.isExempt = true;\n',
    '',
  ]),
  mutant('a different setup id is blamed on the peer', ['S5'], 27, [
    'dkls/signer.ts',
    "setup.onFault('mismatch');",
    'setup.revoke();',
  ]),
  mutant('the coordinator forgets failed attempts', ['S3', 'LOOP'], 776, [
    'machine/ecdsa-coordinator.ts',
    'if (signers === undefined) return;',
    'return;',
  ]),
];
