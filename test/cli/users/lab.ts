/** In-process hosts for the administrators' commands. Honest ones run the real replica, without sync. */
import { nextList, type SignedList } from '../../../src/access/list.ts';
import {
  chainStart,
  createReplica,
  type Input,
  positionAfter,
  stepReplica,
} from '../../../src/access/replication/replica.ts';
import { sshSign } from '../../../src/access/ssh-signature.ts';
import type { User } from '../../../src/access/types.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { formatYaml, parseListYaml } from '../../../src/cli/commands/users/list-yaml.ts';
import {
  type ChangeDeps,
  changeList,
  checkConfirmed,
  type Edit,
  type Proposal,
} from '../../../src/client/admin/change.ts';
import type { ClusterKey, ListHost, Member } from '../../../src/client/admin/hosts.ts';
import { extendHistory } from '../../../src/client/admin/survey.ts';
import { hostClock } from '../../../src/client/host-clock.ts';
import { admin, firstList, keyOf, signedBy, user } from '../../access/support.ts';

export const RELEASE: ClusterKey = {
  keyId: 'a1'.repeat(32) as KeyId,
  name: 'release',
  suite: 'ed25519',
};
const BACKUPS: ClusterKey = { keyId: 'b2'.repeat(32) as KeyId, name: 'backups', suite: 'x25519' };

export const FIRST = firstList([
  admin('ada'),
  admin('max'),
  user('bob', { may: ['read', 'write'] }),
]);

export const namesIn = ({ list }: SignedList): string => list.users.map(({ name }) => name).join();

export const plus = (parent: SignedList, added: User, signer = 'max'): SignedList =>
  signedBy(nextList([parent], { users: [...parent.list.users, added] }), signer);

export const minus = (parent: SignedList, name: string, signer = 'ada'): SignedList =>
  signedBy(
    nextList([parent], { users: parent.list.users.filter((one) => one.name !== name) }),
    signer,
  );

export const exported = ({ list }: SignedList) => parseListYaml(formatYaml(list), 'team.yaml');

export class FakeHost implements ListHost {
  readonly name: string;
  readonly peerId: string;
  isOnline = true;
  members: readonly Member[] = [];
  clusterKeys = [RELEASE, BACKUPS];
  announced: { peerId: string; capabilities: string[] }[] = [];
  #replica = createReplica({ current: undefined, log: [], suspension: undefined }, []);
  #lists: SignedList[] = [];

  constructor(name: string, first: SignedList) {
    this.name = name;
    this.peerId = `peer-${name}`;
    this.reset(first);
  }

  get head(): SignedList {
    return this.#replica.current as SignedList;
  }

  /** Replaces the host's disk. */
  reset(first: SignedList, ...later: SignedList[]): void {
    this.#replica = createReplica({ current: undefined, log: [], suspension: undefined }, []);
    this.#lists = [];
    this.#step({ type: 'install', list: first, connected: [] });
    for (const list of later) this.#step({ type: 'submit', list });
  }

  async state() {
    this.#connect();
    return { head: this.head, members: this.members };
  }

  async history(after: string | undefined) {
    const from =
      after === undefined ? chainStart(this.#replica) : positionAfter(this.#replica, after);
    return this.#lists.slice(from, from + 2);
  }

  async submit(list: SignedList) {
    this.#connect();
    this.#step({ type: 'submit', list });
  }

  async keys() {
    this.#connect();
    return this.clusterKeys;
  }

  async peers() {
    this.#connect();
    return this.announced;
  }

  #connect(): void {
    if (!this.isOnline) throw new BzzzError('DAEMON_UNREACHABLE', 'connection refused');
  }

  #step(input: Input): void {
    const { state, adopted } = stepReplica(this.#replica, input);
    this.#replica = state;
    this.#lists.push(...adopted);
  }
}

export function lab(first = FIRST) {
  const [attic, cellar, shed] = [
    new FakeHost('attic', first),
    new FakeHost('cellar', first),
    new FakeHost('shed', first),
  ];
  const hosts = [shed, attic, cellar];
  const client = (name: string) => {
    let saved: readonly SignedList[] = [];
    const reviewed: Proposal[] = [];
    const deps: ChangeDeps = {
      hosts,
      timeoutMs: 1,
      // Hosts respond within microtasks, so a timer fires only when nothing else can happen.
      clock: { ...hostClock, after: (_ms, fn) => hostClock.after(0, fn) },
      history: {
        read: async () => saved,
        add: async (lineage) => {
          saved = extendHistory(saved, lineage);
        },
      },
      review: async (proposal) => void reviewed.push(proposal),
      sign: async (content) => sshSign('list@bzzz', content, keyOf(name)),
    };
    const run = async (edit: Edit, overrides: Partial<ChangeDeps> = {}) => {
      const outcome = await changeList({ ...deps, ...overrides }, edit);
      return { ...outcome, warnings: [...outcome.warnings, ...checkConfirmed(outcome)] };
    };
    return { ...deps, reviewed, run };
  };
  /** The distinct sets of users that the hosts have. */
  const users = (): string =>
    [...new Set(hosts.map(({ head }) => namesIn(head)))].sort().join(' | ');
  return { attic, cellar, shed, hosts, client, users, ada: client('ada') };
}
