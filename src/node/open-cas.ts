/**
 * Opens the managed certificate authorities, their ACME server, and the listener that their clients
 * share with users.
 * @module
 */
import type { AcmeServer } from '../ca/acme/server.ts';
import type { Authorities } from '../ca/service/authorities.ts';
import { CA_NAMES_TABLE } from '../ca/state/rows.ts';
import { createAcme } from './ca/acme.ts';
import { openAuthorities } from './ca/authorities.ts';
import { ListenerCertificates } from './ca/listener-certificates.ts';
import type { Core } from './core.ts';
import type { Users } from './open-users.ts';
import { UserListener } from './users/listener.ts';

export interface Cas {
  readonly authorities: Authorities;
  readonly acme: AcmeServer;
  readonly listenerCertificates: ListenerCertificates;
  readonly userListener: UserListener;
}

export async function openCas(core: Core, { accessLists }: Users): Promise<Cas> {
  const { store, settings, network, records, keyring, party, access } = core;
  const { clock, random, logOf } = core;
  const { self } = core.roster;
  const authorities = await openAuthorities({
    store,
    keyring,
    network,
    diskRollbacks: records.diskRollbacks,
    party,
    reviewOrder: (request, jws) => acme.reviewOrder(request, jws),
    self,
    clock,
    random,
    log: logOf('ca'),
  });
  const acme: AcmeServer = createAcme(network, settings, {
    self,
    clock,
    random,
    log: logOf('ca'),
    authorities,
    listedKey: (name) => core.keyring.listedNames.ownerOf(name),
  });
  const listenerCertificates = new ListenerCertificates({
    self,
    kv: store.root.sub(CA_NAMES_TABLE),
    authorities,
    access,
    clock,
    random,
    log: logOf('control'),
  });
  keyring.onForget(() => void authorities.keysChanged().then(() => listenerCertificates.update()));
  const userListener = new UserListener({
    lists: accessLists,
    clock,
    log: logOf('control'),
    authorities,
    isListening: () => access() !== undefined,
    listen: core.listenOnPeerPort,
    onListening() {
      party().redundancy.hostStateChanged();
      void listenerCertificates.update();
    },
  });
  return { authorities, acme, listenerCertificates, userListener };
}
