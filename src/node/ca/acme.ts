/**
 * Connects the ACME server to this host's network and settings.
 * @module
 */
import { type AcmeDeps, AcmeServer } from '../../ca/acme/server.ts';
import type { LiveSettings } from '../../config/live-settings.ts';
import type { Network } from '../../net/network.ts';
import { createProbes } from './probes.ts';

export const createAcme = (
  { direct, tags, names }: Network,
  settings: LiveSettings,
  deps: Pick<AcmeDeps, 'self' | 'clock' | 'random' | 'log' | 'authorities'>,
): AcmeServer =>
  new AcmeServer({
    ...deps,
    direct,
    peers: () => direct.connected().filter((peer) => tags.supports(peer, 'ca/1')),
    nameOf: (peer) => names.reference(peer),
    probes: createProbes(settings, deps.clock),
  });
