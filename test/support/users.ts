/**
 * Gives a test cluster an access list, and users with login files.
 *
 * @example
 * const users = await Users.init(cluster);
 * const bob = await users.add('bob', '--may', 'sign:release');
 * await bob.json(['sign', 'release', '--message', 'hello']);
 * await users.admin.json(['user', 'remove', 'bob']);
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseLink } from '../../src/access/link.ts';
import { encodeSignedList } from '../../src/access/list.ts';
import { keyNamesOf } from '../../src/access/permissions.ts';
import type { User } from '../../src/access/types.ts';
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { sha256 } from '../../src/base/bytes.ts';
import { formatLoginFile } from '../../src/client/node/login-file.ts';
import type { AccessResponse } from '../../src/schemas/access-schemas.ts';
import { admin, firstList, user } from '../access/support.ts';
import { bzzzPath, type Cluster, type RunResult, run, type TestNode, until } from './cluster.ts';

type Hosts = Pick<Cluster, 'home' | 'founder'> & { readonly nodes: readonly TestNode[] };

/** A user's own machine, which has no daemon. */
export class TestUser {
  readonly name: string;
  readonly home: string;
  /** The login file. It works wherever a token file does. */
  readonly file: string;
  /** Tests of the client package replace it. */
  program = bzzzPath;

  constructor(cluster: Hosts, name: string) {
    this.name = name;
    this.home = join(cluster.home, `user-${name}`);
    this.file = join(this.home, `${name}.login`);
    mkdirSync(this.home, { recursive: true, mode: 0o700 });
  }

  get env(): NodeJS.ProcessEnv {
    const unset = {
      XDG_STATE_HOME: undefined,
      XDG_CONFIG_HOME: undefined,
      SSH_AUTH_SOCK: undefined,
    };
    return { ...unset, HOME: this.home, BZZZ_TOKEN_FILE: this.file };
  }

  /** Returns shell lines that run `lines` as this user, in a subshell. */
  shell(lines: string): string {
    return `(export BZZZ_TOKEN_FILE='${this.file}' XDG_STATE_HOME='${this.home}/.local/state'\n${lines}\n)`;
  }

  /** Runs `bzzz ARGS` in the user's home directory. */
  cli(args: readonly string[], input: string | Uint8Array = ''): Promise<RunResult> {
    return run(this.program, args, { env: this.env, cwd: this.home, input });
  }

  /** @throws with the output if the command fails. */
  async json<T>(args: readonly string[], input?: string | Uint8Array): Promise<T> {
    const { code, stdout, stderr } = await this.cli([...args, '--json'], input);
    if (code !== 0) throw new Error(`${this.name}: bzzz ${args.join(' ')} -> ${code}\n${stderr}`);
    return JSON.parse(stdout) as T;
  }
}

export class Users {
  readonly link: string;
  readonly #cluster: Hosts;

  private constructor(cluster: Hosts, link: string) {
    this.#cluster = cluster;
    this.link = link;
  }

  /**
   * Installs a list with the administrator `admin` on all running hosts. It starts no process.
   * @param others more users, whose keys are `keyOf(name)`. The keys in their permissions must exist.
   */
  static async init(
    cluster: Hosts,
    others: Readonly<Record<string, Partial<User>>> = {},
  ): Promise<Users> {
    const { founder } = cluster;
    const nodes = cluster.nodes.filter(({ running }) => running);
    const { admin: own, ...rest } = others;
    const all = [
      admin('admin', own),
      ...Object.entries(rest).map(([name, fields]) => user(name, fields)),
    ];
    const keys = await Promise.all(
      [...new Set(all.flatMap(keyNamesOf))].map(
        async (name) =>
          [name, (await founder.get<{ keyId: KeyId }>(`/v1/keys/${name}`)).keyId] as const,
      ),
    );
    const { clusterId } = await founder.get<{ clusterId: ClusterId }>('/v1/access');
    const list = encodeSignedList(firstList(all, { clusterId, keys })).toBase64();
    for (const node of nodes) await node.post('/v1/access/init', { list });
    const link = await until('every host serves users and knows the others', async () => {
      const views = await Promise.all(nodes.map((node) => node.get<AccessResponse>('/v1/access')));
      const isReady = views.every(
        ({ mode, hosts }) => mode === 'serving' && hosts.length === nodes.length,
      );
      return isReady && (views[0]?.link ?? undefined);
    });
    const users = new Users(cluster, link);
    for (const { name } of all) {
      const text = formatLoginFile(sha256(`user ${name}`), parseLink(link));
      writeFileSync(users.get(name).file, text, { mode: 0o600 });
    }
    return users;
  }

  get admin(): TestUser {
    return this.get('admin');
  }

  get(name: string): TestUser {
    return new TestUser(this.#cluster, name);
  }

  /** Runs `bzzz user add NAME --out FILE OPTIONS`. */
  async add(name: string, ...options: readonly string[]): Promise<TestUser> {
    const added = this.get(name);
    await this.admin.json(['user', 'add', name, '--out', added.file, ...options]);
    return added;
  }
}
