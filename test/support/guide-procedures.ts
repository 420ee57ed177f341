/** The procedures of the guides, for tests that start where a guide ends. */
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { until } from './cluster.ts';
import type { Machine, Machines } from './guide-machines.ts';
import { guide, steps } from './pages.ts';

export const HOSTS = ['attic', 'cellar', 'office'] as const;

/** The production guide, up to the first signature. */
export const setupGuide = (): string =>
  guide('production:keygen') +
  guide('production:init') +
  guide('production:join') +
  guide('production:approve') +
  guide('production:login') +
  guide('production:sign');

/** Adds `shed` to a production cluster. */
export const addingGuide = (): string =>
  guide('hosts:keygen') +
  guide('hosts:join') +
  guide('hosts:approve') +
  guide('hosts:list') +
  guide('hosts:login');

/** Replaces `office` by `shed` in a production cluster. */
export const replacementGuide = (): string =>
  guide('replace:keygen') +
  guide('replace:join') +
  guide('replace:approve') +
  guide('replace:unlock');

/** Waits until the running hosts are connected to each other and have three voters. */
export async function untilSettled({ hosts }: Machines): Promise<void> {
  const running = hosts.filter((host) => host.running);
  for (const host of running) {
    await until(`${host.name} has its peers and three voters`, async () => {
      const peers = await host.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
      const { voters } = await host.get<StatusResponse>('/v1/status');
      const online = peers.filter(({ connected, ready }) => connected && ready);
      return voters === 3 && online.length >= running.length - 1;
    });
  }
}

/** Waits until exactly these hosts hold a key, and each reports it as protected. */
export async function untilHeldBy(hosts: readonly Machine[], name: string): Promise<void> {
  const idsOf = (all: readonly { peerId: string }[]) => `${all.map((one) => one.peerId).sort()}`;
  for (const host of hosts) {
    let key: KeyView | undefined;
    await until(
      () => `${host.name} holds ${name}: ${JSON.stringify(key)}`,
      async () => {
        key = await host.get<KeyView>(`/v1/keys/${name}`);
        const isProtected = key.redundancy?.protection?.state === 'protected';
        return isProtected && key.status === 'active' && idsOf(key.parties) === idsOf(hosts);
      },
      60_000,
      200,
    );
  }
}

/** Follows the production guide. The laptop then has the recovery keys at hand, as `HOST.key`. */
export async function setUpProduction(machines: Machines): Promise<void> {
  const laptop = machines.get('laptop');
  await laptop.sh('cp ~/.ssh/id_ed25519.pub ada.pub');
  await machines.follow(setupGuide());
  await laptop.sh('mv keys/* .');
  await untilSettled(machines);
  await untilHeldBy(machines.hosts, 'release');
}

/** Forms a cluster of the three hosts that has no users and no recovery keys. */
export async function setUpWithoutUsers(machines: Machines, founder = 'attic'): Promise<void> {
  await machines.follow(`${founder}$ sudo bzzz init --cluster lab`);
  const [second, third] = HOSTS.filter((one) => one !== founder);
  const join = (name = '') => `${founder}$ bzzz invite\n${name}$ sudo bzzz join INVITATION\n`;
  await machines.follow(`${join(second)}${join(third)}${second}$ sudo bzzz roster approve PEER-ID`);
  await untilSettled(machines);
}

/** Follows "Set up recovery keys" in the backup guide. @returns the output on the hosts. */
export async function setUpRecoveryKeys(machines: Machines): Promise<string> {
  await machines.follow(`laptop$ ${steps('recovery:keygen')}`);
  const set = steps('recovery:set');
  return machines.follow(
    HOSTS.map((name) => `laptop$ scp hosts.txt ${name}:\n${name}$ ${set}`).join(''),
  );
}

/** Restores one of `attic` and `cellar` from the laptop's `lab.snap`, and confirms the plan. */
export const restoreGuide = (host: string): string =>
  guide('snapshot:restore', {
    'attic,cellar': 'HOSTS --yes lab',
    attic: host,
    HOSTS: 'attic,cellar',
  });
