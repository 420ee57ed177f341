/**
 * Mutation tests for the session simulator. Each mutant patches the source to break one safety
 * rule, and the simulator must detect it. The replacement text is not type-checked, so it can stash
 * state in fields that do not exist.
 */
import type { Edit } from '../mutants.ts';
import type { Invariant } from '../violation.ts';

export interface SessionMutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The simulator must report a violation of one of these invariants. */
  readonly expects: readonly Invariant[];
  /** The first seed that detects the mutant. Defaults to 1. */
  readonly seed?: number;
  /** Additional options for the simulator. */
  readonly flags?: readonly string[];
}

const COMMIT = 'frostSuite(deps).commit(share, deps.random)';
const reuseNonces = (name: string): string =>
  `((state.sessionNonces.kept ??= {})[${name}] ??= ${COMMIT})`;

export const SESSION_MUTANTS: readonly SessionMutant[] = [
  {
    name: 'a retry uses the same nonce',
    edits: [
      {
        file: 'src/mpc/protocols/sign/machine/commit.ts',
        snippet: COMMIT,
        replacement: reuseNonces('slot.coordinator + item'),
      },
    ],
    expects: ['N1', 'N2'],
    seed: 280,
  },
  {
    name: 'two coordinators get the same commitment',
    edits: [
      {
        file: 'src/mpc/protocols/sign/machine/commit.ts',
        snippet: COMMIT,
        replacement: reuseNonces('item'),
      },
    ],
    expects: ['N1', 'N2'],
    seed: 47,
  },
  {
    name: 'a paused coordinator finishes its old attempt',
    edits: [
      {
        file: 'src/mpc/protocols/sign/machine/machine.ts',
        snippet: 'wasPaused: false',
        replacement: 'wasPaused: true',
      },
    ],
    expects: ['S6'],
    seed: 12,
  },
  {
    name: 'echoes are not compared',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/machine.ts',
        snippet: "state.phase === 'echo' && disagreeing(context).length === 0",
        replacement: "state.phase === 'echo'",
      },
    ],
    expects: ['K4', 'S5'],
    seed: 803,
  },
  {
    name: 'a certificate is made of n-1 statements',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/machine.ts',
        snippet: 'state.statements.size === participantsOf(context).length',
        replacement: 'state.statements.size >= Math.max(2, participantsOf(context).length - 1)',
      },
      {
        file: 'src/mpc/certificate/link.ts',
        snippet: 'raw.statements.length !== participants.length',
        replacement: 'raw.statements.length < participants.length - 1',
      },
      {
        file: 'src/mpc/certificate/link.ts',
        snippet: 'author !== participants[i]',
        replacement: '!participants.includes(author)',
      },
    ],
    expects: ['K4'],
    seed: 90,
  },
  {
    name: 'the old share is deleted before the new one is certified',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/session.ts',
        snippet: '    this.#attestation = attestation;\n  }',
        replacement:
          '    this.#attestation = attestation;\n    await this.context.deps.keystore.dropActive(attestation.keyId);\n  }',
      },
    ],
    expects: ['K2', 'K4'],
    seed: 162,
  },
  {
    name: 'a holder agrees to two changes of one epoch',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/reshare-session.ts',
        snippet: 'if (other.ended && !other.pending) continue;',
        replacement: 'continue;',
      },
    ],
    expects: ['K2', 'K4'],
    seed: 130,
  },
  {
    name: 'a repaired share is not verified',
    edits: [
      {
        file: 'test/support/toy-dkg.ts',
        snippet: "throw bad('toy repair');",
        replacement: '{}',
      },
      {
        file: 'src/mpc/protocols/repair/session.ts',
        snippet: 'return expected !== undefined && equalBytes(point, expected);',
        replacement: 'return true;',
      },
    ],
    expects: ['K2'],
    seed: 26,
  },
  {
    name: 'silence is blamed',
    edits: [
      {
        file: 'src/mpc/protocols/sign/machine/coordinator.ts',
        snippet: '    recordMiss(context, peer);\n',
        replacement: "    state.culprits.set(peer, 'badShare');\n",
      },
    ],
    expects: ['S5'],
    seed: 217,
  },
  {
    name: 'a share is attested before it is on disk',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/finish.ts',
        snippet: '  context.effects.push(\n    share === undefined\n',
        replacement: '  attest(context);\n  context.effects.push(\n    share === undefined\n',
      },
    ],
    expects: ['K1'],
  },
  {
    name: 'a refusal is sent before it is on disk',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/refusal.ts',
        snippet: "  effects.push({ type: 'store', name: 'refusal', refusal, abandons });",
        replacement: `  sendAll(context, pack('refusal', refusal));
  effects.push({ type: 'store', name: 'refusal', refusal, abandons });`,
      },
    ],
    expects: ['K4'],
  },
  {
    name: 'a party that attested refuses at its deadline',
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/refusal.ts',
        snippet: "    case 'attested':\n    case 'certifying':\n",
        replacement: "    case 'certifying':\n",
      },
    ],
    expects: ['K2', 'K4'],
    seed: 4,
  },
  {
    name: "an attested share is wiped on another party's refusal",
    edits: [
      {
        file: 'src/mpc/protocols/dkg/machine/refusal.ts',
        snippet: "if (!state.attested) context.effects.push({ type: 'wipe' });",
        replacement: "context.effects.push({ type: 'wipe' });",
      },
    ],
    expects: ['K2', 'K4'],
    seed: 10,
  },
  {
    name: 'observed sessions never expire',
    edits: [
      {
        file: 'src/mpc/runtime/watchdog.ts',
        snippet: '} else if (now >= deadline && !runs) {',
        replacement: '} else if (now < 0) {',
      },
    ],
    expects: ['S1'],
  },
  {
    name: 'nobody takes over from a dead coordinator',
    edits: [
      {
        file: 'src/mpc/protocols/sign/machine/machine.ts',
        snippet: "else if (name === 'takeover') onTakeover(context);",
        replacement: "else if (name === 'takeover') return;",
      },
    ],
    expects: ['S3'],
    seed: 860,
  },
];
