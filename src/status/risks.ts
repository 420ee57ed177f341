/**
 * Risks to the cluster's keys: hosts that are down or were restored, keys that could not lose
 * another holder (a host with a share), and missing backups. `bzzz status`, `bzzz doctor` and the
 * web UI all show this list. The functions are pure, and `risk-facts.ts` collects their input.
 *
 * Every risk is derived from the current state, so it ends as soon as its remedy has been applied.
 * @module
 */
import { counted } from '../base/counted.ts';
import type { IgnorableWarning } from '../config/settings-host.ts';
import { reshareCommand } from '../mpc/keys/key-age.ts';
import type { RestoreStage } from '../net/announcement.ts';
import type { Risk } from '../net/diagnostics/types.ts';
import type { BackupGap } from '../node/backup/last-backup.ts';
import type { KeyAvailability } from '../node/key-availability.ts';
import { majority } from '../roster/entry.ts';

/** A member of the cluster, possibly this host. */
export interface RiskHost {
  readonly peerId: string;
  /** The name in a form that commands accept. */
  readonly name: string;
  readonly isSelf: boolean;
  readonly isVoter: boolean;
  readonly isDown: boolean;
  /** Whether the host is refused because its release is too old, which has its own warning. */
  readonly isTooOld: boolean;
  /** Set while the host abstains from elections after a restore. */
  readonly restored: RestoreStage | undefined;
  /**
   * Whether the host's disk was rolled back while it was a voter in leader elections, and it has
   * not been demoted since.
   */
  readonly hasOlderDisk: boolean;
  /** The backup problem that another host announces, if any. */
  readonly backup: BackupGap | undefined;
}

export interface RiskFacts {
  readonly hosts: readonly RiskHost[];
  readonly keys: readonly KeyAvailability[];
  /** When this host's last backup was made; undefined if there is none. */
  readonly backupAtMs: number | undefined;
  /** Names of the keys whose current share on this host is not in that backup. */
  readonly notInBackup: readonly string[];
  /** The setting `node.ignore_warnings`. */
  readonly ignored: readonly string[];
}

/** @returns the risks that the operator has not turned off. */
export function risksOf(facts: RiskFacts): readonly Risk[] {
  const all = [...downHosts(facts), ...restoredHosts(facts), ...keyRisks(facts), ...backups(facts)];
  return all.filter(({ id }) => !facts.ignored.includes(id));
}

/** The number of names that a message lists. Any others are only counted. */
const MAX_NAMES = 3;

export function listNames(all: readonly { readonly name: string }[] | readonly string[]): string {
  const names = all.slice(0, MAX_NAMES).map((one) => (typeof one === 'string' ? one : one.name));
  return names.join(', ') + (all.length > MAX_NAMES ? ` and ${all.length - MAX_NAMES} more` : '');
}

/** Returns the command that adds `id` to the ignored warnings. */
const ignoreCommand = ({ ignored }: RiskFacts, id: IgnorableWarning): string =>
  `\`bzzz config set node.ignore_warnings ${[...ignored, id].join(',')}\``;

function downHosts({ hosts }: RiskFacts): readonly Risk[] {
  const down = hosts.filter(({ isDown, isTooOld }) => isDown && !isTooOld);
  if (down.length === 0) return [];
  const [verb, daemon] = down.length === 1 ? ['is', 'its daemon'] : ['are', 'their daemons'];
  return [
    {
      id: 'member-away',
      text: `${listNames(down)} ${verb} offline or unreachable`,
      remedy: `start ${daemon}, or run \`bzzz doctor\` to find the cause`,
    },
  ];
}

function restoredHosts({ hosts }: RiskFacts): readonly Risk[] {
  const voters = hosts.filter(({ isVoter }) => isVoter);
  const voting = voters.filter(({ restored }) => restored === undefined);
  const canElect = voting.length >= majority(voters.length);
  return hosts.flatMap(({ name, isSelf, isVoter, restored, hasOlderDisk }): readonly Risk[] => {
    const host = isSelf ? 'this host' : name;
    const older = `${host} is running from an older copy of its disk`;
    const demote = `run \`bzzz roster demote ${name}\` on another voter`;
    if (restored === undefined) {
      const text = `${older} and may have lost its voting history`;
      return hasOlderDisk ? [{ id: 'restored', text, remedy: demote }] : [];
    }
    const text = `${host} was restored from a backup and does not vote in elections`;
    const restart = `restart the daemon on ${host}`;
    if (restored === 'demoted' || !isVoter) return [{ id: 'restored', text, remedy: restart }];
    const recover =
      'because too few voters remain to demote the host, choose one voter and run ' +
      '`bzzz roster recover --voters HOST` on every host';
    const remedy = `${canElect ? demote : recover}, then ${restart}`;
    return [{ id: 'restored', text, remedy }];
  });
}

/** Such as `key ca has` or `5 keys (a, b, c and 2 more) have`. */
export const keysPhrase = (
  keys: readonly KeyAvailability[],
  singular: string,
  plural: string,
): string =>
  keys.length === 1
    ? `key ${listNames(keys)} ${singular}`
    : `${keys.length} keys (${listNames(keys)}) ${plural}`;

function verbsOf(keys: readonly KeyAvailability[]): string {
  if (keys.every(({ decrypts }) => decrypts)) return 'decrypt';
  return keys.some(({ decrypts }) => decrypts) ? 'sign or decrypt' : 'sign';
}

/** The keys in use that could not lose another holder, including those that cannot sign. */
export function keysWithoutSpare(facts: RiskFacts): readonly KeyAvailability[] {
  const members = new Set(facts.hosts.map(({ peerId }) => peerId));
  return facts.keys.filter(
    ({ spare, own, holders, threshold }) =>
      spare <= 0 &&
      // Skip keys that an operator stopped or that are still being generated.
      own !== 'stopped' &&
      own !== 'pending' &&
      // Skip keys that cannot sign because holders left the cluster. A separate warning
      // (`keyReminders`) reports those.
      holders.filter(({ peerId }) => members.has(peerId)).length >= threshold,
  );
}

function keyRisks(facts: RiskFacts): readonly Risk[] {
  const keys = keysWithoutSpare(facts);
  const blocked = keys.filter(({ spare }) => spare < 0);
  const reduced = keys.filter((key) => key.spare === 0 && key.holders.length > key.threshold);
  const needAll = keys.filter((key) => key.spare === 0 && key.holders.length === key.threshold);
  const out: Risk[] = [];
  if (blocked.length > 0) {
    const text = `${keysPhrase(blocked, 'cannot', 'cannot')} ${verbsOf(blocked)}`;
    out.push({ id: 'key-cannot-sign', text, remedy: restoreHolders(blocked, facts) });
  }
  if (reduced.length > 0) {
    const text = `${keysPhrase(reduced, 'has', 'have')} no spare holder`;
    out.push({ id: 'key-no-spare', text, remedy: restoreHolders(reduced, facts) });
  }
  const [first] = needAll;
  if (first !== undefined) {
    const who = keysPhrase(needAll, 'needs all of its', 'need all of their');
    out.push({
      id: 'key-needs-all',
      text: `${who} holders to ${verbsOf(needAll)} and cannot tolerate an outage`,
      remedy:
        `add a holder with \`${reshareCommand(first)}\`, ` +
        `or accept the risk with ${ignoreCommand(facts, 'key-needs-all')}`,
    });
  }
  return out;
}

/** The remedy for keys that lack holders: one step for each reason that a holder is missing. */
function restoreHolders(keys: readonly KeyAvailability[], { hosts }: RiskFacts): string {
  const holders = keys.flatMap((key) => key.holders);
  const states = Map.groupBy(holders, ({ state }) => state);
  const hostsThatAre = (state: 'away' | 'not ready' | 'no share'): readonly RiskHost[] => {
    const ids = new Set(states.get(state)?.map(({ peerId }) => peerId));
    return hosts.filter(({ peerId }) => ids.has(peerId));
  };
  const members = new Set(hosts.map(({ peerId }) => peerId));
  const away = hostsThatAre('away').filter(({ isTooOld }) => !isTooOld);
  const tooOld = hostsThatAre('away').filter(({ isTooOld }) => isTooOld);
  const unready = hostsThatAre('not ready');
  const steps: string[] = [];
  if (tooOld.length > 0) steps.push(`upgrade ${listNames(tooOld)}`);
  if (away.length > 0) steps.push(`bring ${listNames(away)} back online`);
  if (unready.length > 0) steps.push(`run \`bzzz doctor\` on ${listNames(unready)} (not ready)`);
  if (hostsThatAre('no share').length > 0) steps.push('repair the key share on this host');
  if (holders.some(({ peerId }) => !members.has(peerId))) {
    steps.push('replace the removed holders with `bzzz roster replace OLD NEW`');
  }
  return steps.join(', and ');
}

function backups(facts: RiskFacts): readonly Risk[] {
  const { hosts, backupAtMs, notInBackup } = facts;
  const command = '`bzzz backup FILE --passphrase-file FILE`';
  const out: Risk[] = [];
  if (notInBackup.length > 0 && backupAtMs === undefined) {
    out.push({
      id: 'no-backup',
      text: `this host holds shares of ${counted(notInBackup.length, 'key')} and has no backup`,
      remedy: `run ${command}, or accept the risk with ${ignoreCommand(facts, 'no-backup')}`,
    });
  } else if (notInBackup.length > 0 && backupAtMs !== undefined) {
    const made = new Date(backupAtMs).toISOString();
    const text = `the last backup (${made}) does not contain the current shares of ${listNames(notInBackup)}`;
    out.push({ id: 'backup', text, remedy: command });
  }
  const remedy = `run ${command} on each affected host`;
  const missing = hosts.filter(({ backup }) => backup === 'missing');
  if (missing.length > 0) {
    out.push({
      id: 'no-backup',
      text: `the key shares on ${listNames(missing)} have not been backed up`,
      remedy,
    });
  }
  const outdated = hosts.filter(({ backup }) => backup === 'outdated');
  if (outdated.length > 0) {
    const text = `the last backup of ${listNames(outdated)} does not contain the current key shares`;
    out.push({ id: 'backup', text, remedy });
  }
  return out;
}
