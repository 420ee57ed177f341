/** Access lists for the tests of backups, snapshots and restores. */
import { nextList, type SignedList } from '../../src/access/list.ts';
import { AccessLists, type AccessListsDeps } from '../../src/access/replication/service.ts';
import { ACCESS_TABLE } from '../../src/access/replication/store.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { admin, CLUSTER, signedBy, user } from '../access/support.ts';
import { quietLogger, testClock } from '../support/world.ts';

/** The lists of a host that has no peers. */
export const openLists = (root: KeyValue, invitation?: AccessListsDeps['invitation']) =>
  AccessLists.open({
    clusterId: CLUSTER,
    kv: root.sub(ACCESS_TABLE),
    clock: testClock(),
    log: quietLogger,
    direct: {
      handle() {},
      request: () => Promise.reject(new Error('no peers')),
      connected: () => [],
    },
    peers: () => [],
    invitation,
    ownAddress: () => undefined,
    announce() {},
    announced: () => undefined,
  });

/** A successor whose users are the administrator `lead` and `name`. */
export const edited = (parent: SignedList, name: string, signer = 'lead'): SignedList =>
  signedBy(nextList([parent], { users: [admin('lead'), user(name)] }), signer);
