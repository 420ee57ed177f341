/**
 * Opens the components that serve users: the access lists, the verification of users' statements,
 * and logins. Their network listener is in open-cas.ts, because it serves the CAs' certificates.
 * @module
 */
import { decodeSignedList } from '../access/list.ts';
import type { AccessLists } from '../access/replication/service.ts';
import { ACCESS_TABLE, readList } from '../access/replication/store.ts';
import { StatementVerifier } from '../access/verifier.ts';
import { Logins } from '../auth/logins.ts';
import { IdTokens } from '../auth/oidc/id-tokens.ts';
import { fetchKeySet } from '../auth/oidc/provider-fetch.ts';
import { BzzzError } from '../base/errors.ts';
import type { Core } from './core.ts';
import { AccessChanges } from './users/changes.ts';
import { openAccessLists } from './users/lists.ts';

export interface Users {
  readonly accessLists: AccessLists;
  readonly idTokens: IdTokens;
  readonly verifier: StatementVerifier;
  readonly logins: Logins;
  readonly accessChanges: AccessChanges;
}

const refuseFetch = (issuer: string): Promise<string> =>
  Promise.reject(new BzzzError('PEER_UNREACHABLE', `a rehearsal does not contact ${issuer}`));

export async function openUsers(core: Core, isSandboxed: boolean): Promise<Users> {
  const { store, files, roster, invitations, network, records, tokens, audit, recorder } = core;
  const { clock, random, emit } = core;
  const { self } = roster;
  const { clusterId } = roster.view;
  const log = core.logOf('control');
  const accessLists = await openAccessLists({
    store,
    files,
    roster,
    network,
    clock,
    log,
    ownAddress() {
      const access = core.access();
      return access && { pin: access.identity().pin, endpoints: access.listener.endpoints };
    },
  });
  const idTokens = new IdTokens({
    kv: store.root.sub('issuer-keys'),
    clock,
    log,
    fetchKeySet: isSandboxed ? refuseFetch : fetchKeySet,
  });
  accessLists.onChange(() => idTokens.follow(accessLists.current?.list));
  const verifier = new StatementVerifier(clusterId, (idToken) => idTokens.verify(idToken));
  const serving = { lists: accessLists, clock, log };
  const record = recorder.record.bind(recorder);
  const logins = new Logins({
    ...serving,
    self,
    verifier,
    random,
    record,
    pin: () => core.access()?.identity().pin,
    isRemoved: () => roster.status === 'removed',
    expand: (pattern) => records.resolver.expand(pattern),
    prefixOf: (keyId) => core.keyring.byId(keyId)?.key.owner?.prefix,
  });
  roster.onChange(() => logins.review());
  const accessChanges = await AccessChanges.open({
    ...serving,
    kv: store.root.sub('access-changes'),
    readList: async (hash) =>
      decodeSignedList(await readList(store.root.sub(ACCESS_TABLE), hash), clusterId),
    tokens,
    invitations,
    record,
    flushAudit: () => audit.log.flush(),
    emit,
  });
  return { accessLists, idTokens, verifier, logins, accessChanges };
}
