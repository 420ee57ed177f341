/**
 * Diagnostic rules of `bzzz doctor` for a daemon that does not start or respond, and for problems
 * on its own machine. Each rule is a pure function from facts to advice. A rule's `explains` lists
 * the rules that it suppresses, because they would only report its consequences.
 * @module
 */

import type { ErrorShape } from '../../base/errors.ts';
import { IF_SET_UP_BEFORE, RAISE_FILE_LIMIT } from '../../base/hints.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import type {
  Advice,
  DaemonFacts,
  HostFacts,
  ListenFacts,
  Rule,
} from '../../net/diagnostics/types.ts';
import { MIN_FREE, shortage } from '../../storage/disk-space.ts';

export const advise = (text: string, remedy: string): readonly Advice[] => [{ text, remedy }];
const NONE: readonly Advice[] = [];

/** Returns the command that starts this host's daemon. */
const startCommand = ({ isService }: HostFacts): string =>
  isService ? '`sudo systemctl start bzzz`' : '`bzzz daemon`';

/**
 * Whether the host belongs to a cluster but its daemon is not running, as far as this user can see.
 */
const isDown = (daemon: DaemonFacts | undefined): daemon is DaemonFacts =>
  daemon !== undefined && ['none', 'stale'].includes(daemon.is) && daemon.hasNode;

/** Returns the error that would prevent a start now, or else the error of the last failed start. */
const failureOf = (daemon: DaemonFacts | undefined): ErrorShape | undefined =>
  isDown(daemon) ? (daemon.obstacle ?? daemon.lastFailure) : undefined;

const isPassphrase = ({ code, message }: ErrorShape): boolean =>
  code === 'WRONG_PASSPHRASE' || code === 'KEYSTORE_LOCKED' || message.includes('passphrase');

const adviceFrom = ({ message, why, try: hint }: ErrorShape): Advice => ({
  text: why === undefined ? message : `${message}: ${why}`,
  remedy: hint ?? 'check the daemon log',
});

/** Creates a rule that reports a startup error if `matches` accepts it. */
const startError = (id: Rule['id'], matches: (error: ErrorShape) => boolean): Rule => ({
  id,
  explains: NOT_RUNNING.filter((other) => other !== id),
  find({ daemon, host }) {
    const error = failureOf(daemon);
    if (error === undefined || !matches(error)) return NONE;
    const { text, remedy } = adviceFrom(error);
    if (error !== daemon?.lastFailure) return advise(text, remedy);
    // The cause may have passed, and the remedy may be as drastic as a restore.
    return advise(
      `the last start, at ${daemon.lastFailure.at}, failed: ${text}`,
      `if ${startCommand(host)} still fails, ${remedy}`,
    );
  },
});

const NOT_RUNNING = ['start-failed', 'daemon-killed', 'daemon-down'] as const;

export const START_RULES: readonly Rule[] = [
  {
    id: 'no-access',
    find({ daemon }) {
      if (daemon?.is !== 'closed') return NONE;
      const { socket, group } = daemon;
      if (group === undefined) {
        return advise(
          `cannot open ${socket}: permission denied`,
          'run bzzz as the same user as the daemon',
        );
      }
      const text = `cannot open ${socket}: access is restricted to the group ${group}`;
      return advise(text, `run \`sudo adduser $USER ${group}\`, then log in again`);
    },
  },
  {
    id: 'other-socket',
    explains: NOT_RUNNING,
    find({ daemon }) {
      if (daemon?.other === undefined) return NONE;
      const text = `the daemon is listening on ${daemon.other}, not on ${daemon.socket}`;
      return advise(
        text,
        'omit --socket and unset BZZZ_CONTROL_SOCKET, or specify the correct socket',
      );
    },
  },
  {
    id: 'host-data-missing',
    explains: [...NOT_RUNNING, 'no-cluster', 'permissions'],
    find: ({ host, node }) => (node === undefined && host.missingNode ? [host.missingNode] : NONE),
  },
  {
    id: 'socket-removed',
    explains: [...NOT_RUNNING, 'no-cluster', 'port-taken'],
    find: ({ daemon }) =>
      daemon?.removed === undefined
        ? NONE
        : advise(
            `the daemon is running, but ${daemon.removed} was moved or removed`,
            'put the directory back, and the daemon resumes; do not start a second daemon',
          ),
  },
  {
    id: 'open-files',
    explains: ['daemon-silent', 'disk', 'mdns-port', 'bootstrap-name', 'bootstrap-silent'],
    find: ({ daemon, node }) =>
      daemon?.descriptors === undefined
        ? (node?.warnings.filter(({ id }) => id === 'open-files') ?? NONE)
        : advise(daemon.descriptors, RAISE_FILE_LIMIT),
  },
  {
    id: 'read-only',
    explains: [...NOT_RUNNING, 'disk'],
    find({ host: { disk, dataDir } }) {
      if (!disk.isReadOnly) return NONE;
      const text = `the file system that holds ${dataDir} is read-only`;
      return advise(text, 'check `dmesg` for disk errors, then remount the file system read-write');
    },
  },
  {
    id: 'disk-full',
    explains: [...NOT_RUNNING, 'disk'],
    find({ host: { disk, dataDir } }) {
      const { freeBytes: bytes, freeInodes: inodes = Number.POSITIVE_INFINITY } = disk;
      const lack = shortage({ bytes, inodes }, MIN_FREE);
      if (lack === undefined) return NONE;
      const text = `the disk that holds ${dataDir} is full: ${lack}`;
      if (bytes >= MIN_FREE.bytes)
        return advise(text, `delete unneeded files (see \`df -i ${shellQuote(dataDir)}\`)`);
      return advise(text, `free up disk space (see \`df -h ${shellQuote(dataDir)}\`)`);
    },
  },
  startError('passphrase', isPassphrase),
  startError('permissions', ({ code }) => code === 'LOOSE_PERMISSIONS'),
  {
    id: 'no-address-to-listen',
    explains: [...NOT_RUNNING, 'not-admitted'],
    find({ host, node }) {
      const gone = host.listen.filter(({ isMissing }) => isMissing).map(({ address }) => address);
      const missing = [...gone, ...(node?.missingAddresses ?? [])];
      if (missing.length === 0) return NONE;
      const text = `listen address not available on this host: ${missing.join(', ')}`;
      return advise(text, 'set BZZZ_LISTEN to an address that `ip addr` lists');
    },
  },
  {
    id: 'port-taken',
    explains: NOT_RUNNING,
    find({ host: { listen }, daemon }) {
      const taken = listen.find(({ takenBy }) => takenBy !== undefined);
      if (!isDown(daemon) || taken?.takenBy === undefined) return NONE;
      const port = taken.address.split('/')[4] ?? '';
      const by = taken.takenBy === '' ? 'another program' : taken.takenBy;
      const remedy = `stop that program, or configure bzzz to use a different port${otherPort(taken)}`;
      return advise(`port ${port} is already in use by ${by}`, remedy);
    },
  },
  startError('start-failed', () => true),
  {
    id: 'daemon-killed',
    explains: ['daemon-down'],
    find({ daemon, host }) {
      if (!isDown(daemon) || daemon.is !== 'stale') return NONE;
      const text = `the daemon crashed or was killed, leaving the stale socket ${daemon.socket}`;
      return advise(text, `check the daemon log for the cause, then run ${startCommand(host)}`);
    },
  },
  {
    id: 'daemon-down',
    find: ({ daemon, host }) =>
      isDown(daemon)
        ? advise('the daemon is not running', `start the daemon with ${startCommand(host)}`)
        : NONE,
  },
  {
    id: 'daemon-silent',
    find({ daemon }) {
      if (daemon?.is !== 'mute') return NONE;
      if (daemon.busy !== undefined) return [adviceFrom(daemon.busy)];
      const text = `the daemon is running but busy: it did not respond in time on ${daemon.socket}`;
      return advise(text, 'check the CPU and disk load with `top`, then try again');
    },
  },
  {
    id: 'daemon-old',
    find: ({ daemon }) =>
      daemon?.is === 'old'
        ? advise('the running daemon is an older version than this command', 'restart the daemon')
        : NONE,
  },
  {
    id: 'no-cluster',
    find({ daemon, node }) {
      const isNowhere = daemon === undefined || ['none', 'stale'].includes(daemon.is);
      if (!isNowhere || node !== undefined || daemon?.hasNode === true) return NONE;
      const remedy =
        'to create a cluster, run `bzzz init --cluster NAME --admin USER=KEY.pub --recovery LIST` (a trial needs only --cluster); ' +
        'to join one, run `bzzz join INVITATION`; to use a cluster from this machine, run `bzzz login LINK` instead';
      return advise('this host is not a member of a cluster yet', `${remedy}; ${IF_SET_UP_BEFORE}`);
    },
  },
];

const otherPort = ({ address, freePort }: ListenFacts): string => {
  const [, kind, host] = address.split('/');
  return freePort === undefined ? '' : `: BZZZ_LISTEN=/${kind}/${host}/tcp/${freePort}`;
};

/** Returns the advice for settings that cannot be read. */
export const settingsAdvice = (facts: ErrorShape): Advice => adviceFrom(facts);
