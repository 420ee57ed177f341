/** `npm run sim`: runs one of the simulators in test/sim. */
import { choose, isHelp, runProgram, type Subcommands } from './subcommands.ts';

const SIMULATORS: Subcommands<{ readonly file: string }> = {
  noun: 'simulator',
  usage: `npm run sim -- NAME [OPTION...]

Runs a simulator. If an invariant is violated, prints the command that repeats the run and exits with 1.

Options:
  --seeds N      Number of seeds (default: 2000)
  --from S       First seed (default: 1)
  --trace        Print the full trace of the first seed
  --keep-going   Continue after a violation
  --only ID,...  Count only violations of these invariants`,
  choices: {
    access: {
      file: 'access/run.ts',
      summary: 'Access lists, with removed administrators and a faulty host',
    },
    ca: { file: 'ca/run.ts', summary: "A managed CA's revocations and inventory" },
    election: {
      file: 'run.ts',
      summary: 'Leader election; --hardened adds a faulty host, --outcomes skips white-box checks',
    },
    keys: { file: 'keys/run.ts', summary: 'Key certificates and shares, with faulty holders' },
    'keys-cluster': {
      file: 'keys/run-cluster.ts',
      summary: 'Forged certificates and forks, with whole party services',
    },
    lifecycle: {
      file: 'lifecycle/run.ts',
      summary: "A key's whole life, with backups and disasters; also --verbose and --no-shrink",
    },
    messages: {
      file: 'messages/run.ts',
      summary: "A faulty member's messages; --long sends more, --proposals only roster changes",
    },
    roster: { file: 'roster/run.ts', summary: "A faulty voter's takeover, and the rollback" },
    sessions: {
      file: 'sessions/run.ts',
      summary: 'Key generation, signing, resharing and repair; --ecdsa selects ECDSA keys',
    },
    spending: {
      file: 'spending/run.ts',
      summary: 'Bursts of payments under a total, with faults and a lying holder',
    },
    versions: { file: 'versions/run.ts', summary: 'Replication of file versions' },
  },
};

const [name, ...args] = process.argv.slice(2);
const { file } = choose(SIMULATORS, args.find(isHelp) ?? name);
await runProgram(`test/sim/${file}`, args);
