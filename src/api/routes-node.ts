/**
 * Routes about this node: status, health, peers, settings, backup and shutdown.
 * @module
 */
import { z } from 'zod';
import { text } from '../base/api-schemas.ts';
import { utf8Bytes } from '../base/bytes.ts';
import { healthStatus } from '../dht/health.ts';
import { overview, overviewQuery } from '../node/schemas/overview-schemas.ts';
import * as s from '../node/schemas/schemas.ts';
import * as settings from '../node/schemas/setting-schemas.ts';
import type { Route } from './route.ts';
import { flagParam, route } from './route.ts';

/** Passes the passphrase of a request to `use`, and wipes it afterwards. */
const withPassphrase = <T>(
  octets: Uint8Array | undefined,
  body: { readonly passphrase: string },
  use: (passphrase: Uint8Array) => Promise<T>,
): Promise<T> => {
  const passphrase = octets ?? utf8Bytes(body.passphrase);
  return use(passphrase).finally(() => passphrase.fill(0));
};

export const nodeRoutes: readonly Route[] = [
  route('GET /v1/status', {
    scope: 'read',
    doc: 'Identity, state, health and warnings of this node',
    response: s.status.or(s.statusBefore),
    handle: ({ services }) => services.status(),
  }),
  route('GET /v1/overview', {
    scope: 'read',
    doc: 'All that the page shows; of many keys those that need somebody, or that `find` names',
    query: overviewQuery,
    response: overview,
    handle: ({ services, query }) => services.overview(query.find),
  }),
  route('GET /v1/health', {
    scope: 'read',
    doc: 'Health of every component',
    response: z.array(healthStatus),
    handle: ({ services }) => services.health(),
  }),
  route('GET /v1/doctor', {
    scope: 'operate',
    doc: 'Causes of trouble on this host and on the way to others; dials every member afresh',
    response: s.diagnosis,
    handle: ({ services }) => services.diagnose(),
  }),
  route('GET /v1/peers', {
    scope: 'read',
    doc: 'The other members, connected or not; `can`: those with all of these words, see there',
    query: z.strictObject({ can: text(256).optional() }),
    response: z.array(s.peer),
    handle: ({ services, query }) => {
      const words = (query.can ?? '').split(',').filter((word) => word !== '');
      return services.peers().filter(({ role, capabilities }) => {
        return words.every((word) => word === role || capabilities.includes(word));
      });
    },
  }),
  route('GET /v1/config', {
    scope: 'operate',
    doc: 'All settings in force, with their origins',
    response: z.array(settings.setting),
    handle: ({ services }) => services.config(),
  }),
  route('POST /v1/config', {
    // Some settings name files that the daemon reads and programs that it runs.
    scope: 'owner',
    act: {
      action: 'config.set',
      told: (call, result) => {
        if (call === undefined) return {};
        const { key: setting, value } = call.body;
        if (value === null) return { action: 'config.unset', details: { setting } };
        // Of a value that was refused nobody knows what it is.
        return { details: { setting, ...(result === undefined ? {} : { value }) } };
      },
    },
    doc: 'Changes a setting or gives it its default, in the configuration file as well',
    body: settings.settingRequest,
    response: settings.changedSetting,
    handle: ({ services, body }) => services.changeSetting(body),
  }),
  route('GET /v1/config/diff', {
    scope: 'operate',
    doc: 'The settings that should be the same on every host, with the values of all hosts',
    response: settings.settingsEverywhere,
    handle: ({ services }) => services.settingsEverywhere(),
  }),
  route('POST /v1/backup', {
    scope: 'owner',
    act: 'backup.make',
    doc: 'Identity, shares and certificates of this node, encrypted under a passphrase',
    body: s.backupRequest,
    octets: true,
    response: s.backup,
    handle: ({ services, body, octets }) =>
      withPassphrase(octets, body, (passphrase) => services.backup(passphrase)),
    stream: ({ services, body, octets }) =>
      withPassphrase(octets, body, (passphrase) => services.backupFile(passphrase)),
  }),
  route('POST /v1/backup/kept', {
    scope: 'owner',
    act: 'backup.keep',
    doc: 'Confirms that a backup that was sent as octets is stored and can be opened',
    body: s.keptRequest,
    response: s.kept,
    handle: async ({ services, body }) => {
      await services.keepBackup(body.createdAt);
      return { createdAt: body.createdAt };
    },
  }),
  route('POST /v1/shutdown', {
    scope: 'owner',
    act: 'node.shutdown',
    doc: 'Drains and stops the daemon',
    response: z.strictObject({ stopping: z.literal(true) }),
    status: 202,
    handle: ({ services }) => {
      // The answer must be sent before the shutdown closes the socket.
      setImmediate(() => services.shutdown());
      return { stopping: true as const };
    },
  }),
  route('GET /livez', {
    scope: 'open',
    doc: 'Answers while the process runs',
    query: z.strictObject({ verbose: flagParam }),
    response: z.strictObject({ live: z.literal(true) }),
    handle: () => ({ live: true as const }),
  }),
];
