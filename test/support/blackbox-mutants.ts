/** Planted bugs in different components, which the black-box checker must detect in real daemons. */
import type { Edit } from '../sim/mutants.ts';

interface BlackboxMutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The checker's options. Up to 1.5 minutes make one round. */
  readonly options: {
    readonly cluster?: string;
    /** The default is an almost empty store. */
    readonly fill?: number;
    readonly work: string;
    readonly faults: string;
    readonly minutes: number;
    readonly rate: number;
    readonly seed: number;
  };
  /** The checker must report a violation of this property. */
  readonly expects: string;
}

const CHANNEL_GAPS = 'src/net/channel-gaps.ts';

export const BLACKBOX_MUTANTS: readonly BlackboxMutant[] = [
  {
    name: 'a writer ignores accepted proposals',
    edits: [
      {
        file: 'src/ucxl/versions/conditional/proposer.ts',
        snippet: 'proposalFor(own, granted.accepted)',
        replacement: 'own',
      },
    ],
    options: { work: 'conditional', faults: 'lossy-burst', minutes: 0.5, rate: 2, seed: 1 },
    expects: 'conditional-linear',
  },
  {
    name: 'a channel skips lost messages silently',
    edits: [
      {
        file: CHANNEL_GAPS,
        snippet: 'if (count > this.#settled + 1) this.#deps.onGap();',
        replacement: '',
      },
      {
        file: CHANNEL_GAPS,
        snippet: 'if (this.#settled < this.#published) this.#deps.onGap();',
        replacement: '',
      },
    ],
    options: { work: 'channels', faults: 'partition', minutes: 0.5, rate: 3, seed: 2 },
    expects: 'channel-gaps',
  },
  {
    name: 'leader run ignores an expired lease',
    edits: [
      {
        file: 'src/election/supervisor.ts',
        snippet: "stop(step, 'the lease expired');",
        replacement: '',
      },
    ],
    // With this seed, the first two faults are long and hit the leader.
    options: { work: 'leader', faults: 'pause', minutes: 0.6, rate: 2, seed: 2 },
    expects: 'fencing',
  },
  {
    name: 'a restart invalidates watch cursors',
    edits: [
      {
        file: 'src/ucxl/versions/queries/watch.ts',
        snippet: 'store.offsetOf(one) ?? []',
        replacement: 'one.life === store.incarnation ? one.n : []',
      },
    ],
    options: { work: 'watches,quorum', faults: 'kill', minutes: 0.3, rate: 2, seed: 1 },
    expects: 'watch-once',
  },
  {
    name: 'a quorum read rounds its majority down',
    edits: [
      {
        file: 'src/ucxl/versions/quorum/quorum-read.ts',
        snippet: "isReadQuorum(roster, 'members', responders)",
        replacement: 'responders.size >= members.length >> 1',
      },
      {
        file: 'src/ucxl/versions/quorum/quorum-read.ts',
        snippet: "isReadQuorum(roster, 'voters', responders)",
        replacement: 'true',
      },
      {
        file: 'src/ucxl/versions/quorum/catch-up.ts',
        snippet: 'if (latest === undefined) return true;',
        replacement: 'if (latest !== null) return true;',
      },
    ],
    options: { work: 'quorum', faults: 'partition', minutes: 0.3, rate: 4, seed: 2 },
    expects: 'read-consistent',
  },
  {
    name: 'a host prefers its cached signature',
    edits: [
      {
        file: 'src/mpc/protocols/sign/result-cache.ts',
        snippet: '[known, ...stored]',
        replacement: '[known]',
      },
    ],
    options: {
      cluster: 'five',
      work: 'signatures',
      faults: 'partition',
      minutes: 0.5,
      rate: 20,
      seed: 843,
    },
    expects: 'signatures-converge',
  },
];
