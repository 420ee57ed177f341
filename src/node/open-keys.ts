/**
 * Opens what this host stores about threshold keys: its shares, their protection by recovery keys,
 * the keys' certificates, and the sessions.
 * @module
 */
import { Keyring } from '../mpc/keys/keyring.ts';
import { preloadForKeys } from '../mpc/keys/preload.ts';
import { Protection } from '../mpc/protection/protection.ts';
import { ageSealer } from '../mpc/protection/seal.ts';
import { SessionStore } from '../mpc/sessions/store.ts';
import { markList } from '../storage/list-markers.ts';
import { openShares } from '../storage/shares.ts';
import type { Keys, LocalCore } from './core.ts';

export async function openKeys(local: LocalCore): Promise<Keys> {
  const { store, files, signer, roster, clock, random, logOf } = local;
  const { clusterId } = roster.view;
  const self = signer.peerId;
  const keystore = await openShares(
    { paths: files.paths, store },
    { clusterId, self, random, clock, source: files.source },
    logOf('keys'),
  );
  const protection = await Protection.open({
    store: store.root,
    keystore,
    sealer: ageSealer,
    clusterId,
    self,
    clock,
    log: logOf('keys'),
  });
  // The marker may have been deleted, or left out of a copy of the directory.
  if (protection.isEnabled) await markList(files.paths.db, 'recovery');
  const keyring = await Keyring.open({
    kv: store.root.sub('keys'),
    local: store.root.sub('node'),
    wallMs: () => clock.wallMs(),
    self,
    clusterId,
    roster: () => roster.view,
    log: logOf('keys'),
  });
  preloadForKeys(keyring, logOf('keys'));
  const sessions = await SessionStore.open({
    kv: store.root.sub('sessions'),
    clusterId,
    signer,
    clock,
    log: logOf('sessions'),
  });
  return { keystore, protection, keyring, sessions };
}
