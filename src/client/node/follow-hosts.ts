/**
 * Keeps a dispatcher's hosts in step with the known hosts of a login.
 * @module
 */
import type { Endpoint } from './endpoints.ts';
import type { Login } from './login.ts';

interface Followed {
  readonly id: string;
  /** Undefined means that the host was removed. */
  update(endpoint: Endpoint | undefined): void;
}

/**
 * Indexes stay valid, because new hosts are appended and removed ones are only marked.
 * @param create is undefined if the user has chosen the hosts.
 * @returns a function that stops following.
 */
export const followHosts = <Host extends Followed>(
  login: Login,
  hosts: Host[],
  create: ((endpoint: Endpoint) => Host) | undefined,
): (() => void) =>
  login.changes.add(() => {
    const mayFollow = ({ peerId }: Endpoint): boolean =>
      create !== undefined || login.selectableHosts.some((host) => host.peerId === peerId);
    const endpoints = new Map(
      login
        .endpoints()
        .filter(mayFollow)
        .map((one) => [one.id, one]),
    );
    for (const host of hosts) {
      if (create || endpoints.has(host.id)) host.update(endpoints.get(host.id));
      endpoints.delete(host.id);
    }
    if (create) for (const one of endpoints.values()) hosts.push(create(one));
  });
