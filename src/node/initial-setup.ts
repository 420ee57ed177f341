/**
 * Hardens a new cluster, and applies the options `--admin` and `--recovery` of `bzzz init` and
 * `bzzz join`. Each step is idempotent, and leaves the pending setup only once it is durable, so a restart completes it.
 *
 * A line of the recovery list takes effect when its host joins, which can be much later. The API
 * therefore also reads and changes the list through this class.
 * @module
 */
import type { SignedList } from '../access/list.ts';
import { joinNames } from '../base/counted.ts';
import { toBzzzError } from '../base/errors.ts';
import { ADD_LINES_COMMAND } from '../base/hints.ts';
import type { Cancel } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { quoting, sentenceOf, type Warning, warning } from '../base/warning.ts';
import {
  checkRecoveryLines,
  type RecoveryEntry,
  type RecoveryLine,
} from '../mpc/protection/recovery-list.ts';
import type { RecoveryListView } from '../schemas/recovery-schemas.ts';
import { type DataDirPaths, dataDirPaths, removePrivateFile } from '../storage/datadir.ts';
import {
  type Administrator,
  firstAccessList,
  loadPendingSetup,
  NO_SETUP,
  savePendingSetup,
  setupAfterAdmission,
} from '../storage/pending-setup.ts';
import { OWNER, runAs } from '../system/limits/sender.ts';
import type { NodeComponents } from './assembly.ts';
import {
  extendRecoveryList,
  type ListOwner,
  recoveryListView,
  refuseClusterKeys,
  requireListNotLost,
  setRecoveryList,
} from './recovery-list.ts';
import { bindNames, mergeLines, omittedMembers } from './recovery-names.ts';

interface Host extends ListOwner, Pick<NodeComponents, 'accessLists' | 'endorsements'> {
  installAccessList(list: SignedList): Promise<void>;
}

export class InitialSetup {
  /** Names the lines of the recovery list that are not in use yet. */
  #warnings: readonly string[] = [];
  readonly #node: Host;
  /** Serializes all changes of the recovery list. */
  readonly #queue = new SerialQueue();
  readonly #started = Promise.withResolvers<void>();
  #isStarted = false;
  #unsubscribe: Cancel | undefined;

  constructor(node: Host) {
    this.#node = node;
  }

  get #paths(): DataDirPaths {
    return dataDirPaths(this.#node.deps.effective.config.dataDir);
  }

  /** Resolves once a new cluster is hardened, and has the administrators from `init`. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  /** @throws if the cluster cannot be set up as requested. The node must not run then. */
  async start(): Promise<void> {
    this.#unsubscribe = this.#node.roster.onChange(() => void this.bindWaitingLines());
    await this.bindWaitingLines();
    await this.#queue.run(async () => {
      const pending = await loadPendingSetup(this.#paths);
      const { isFounding, ...rest } = pending ?? NO_SETUP;
      if (!isFounding && rest.admins.length === 0) return;
      await this.#found(rest.admins);
      if (rest.digest === '' && rest.recovery.length === 0)
        await removePrivateFile(this.#paths.setup);
      else await savePendingSetup(this.#paths, { ...rest, admins: [] });
    });
    this.#isStarted = true;
    this.#started.resolve();
  }

  stop(): Promise<void> {
    this.#unsubscribe?.();
    return this.#queue.idle();
  }

  /** The recovery list, once it reflects the current roster. */
  recoveryList(): Promise<RecoveryListView> {
    return this.#queue.run(() => this.#view());
  }

  /** Until this host is admitted, warns about the members that its list in `--recovery` omits. */
  async omissions(): Promise<readonly Warning[]> {
    const { status, view } = this.#node.roster;
    if (status !== 'stranger') return [];
    const omitted = omittedMembers((await loadPendingSetup(this.#paths))?.recovery ?? [], view);
    if (omitted.length === 0) return [];
    const text = `the recovery list omits ${joinNames(omitted.map(({ name, peerId }) => name ?? peerId))}, so this host cannot receive shares of their protected keys`;
    const fix = quoting('copy your own, complete list to this host, and run', ADD_LINES_COMMAND);
    return [warning('key-unprotected', text, fix)];
  }

  async #view(): Promise<RecoveryListView> {
    const view = recoveryListView(this.#node);
    const waiting = (await loadPendingSetup(this.#paths))?.recovery ?? [];
    const omissions = (await this.omissions()).map(sentenceOf);
    const warnings = [...this.#warnings, ...omissions, ...view.warnings];
    return { ...view, ...(waiting.length > 0 && { waiting }), warnings };
  }

  /**
   * Adds all the lines that this host lacks, or none. A line waits until its host has joined.
   * @throws BAD_REQUEST, CONFLICT, DISK_FAILED.
   */
  addRecoveryLines(lines: readonly RecoveryLine[]): Promise<RecoveryListView> {
    return this.#queue.run(async () => {
      const { roster, party } = this.#node;
      const { list } = party.protection;
      const pending = (await loadPendingSetup(this.#paths)) ?? NO_SETUP;
      const recovery = mergeLines(lines, pending.recovery, list, roster.view);
      checkRecoveryLines([...list.map((one) => ({ ...one, host: one.peerId })), ...recovery]);
      refuseClusterKeys(this.#node, recovery);
      requireListNotLost(this.#node);
      // This write commits the addition. After a crash, the next start binds the lines.
      await savePendingSetup(this.#paths, { ...pending, recovery });
      await this.#bind(lines);
      return this.#view();
    });
  }

  /** Replaces the recovery list, including the lines that are not in use yet. */
  setRecoveryList(lines: readonly RecoveryLine[]): Promise<RecoveryListView> {
    // Drop those lines first. After a crash, they must not be added to the new list.
    const dropUnbound = async (): Promise<void> => {
      const pending = await loadPendingSetup(this.#paths);
      if (pending?.recovery.length)
        await savePendingSetup(this.#paths, { ...pending, recovery: [] });
      this.#warnings = [];
    };
    return this.#queue.run(() => setRecoveryList(this.#node, lines, dropUnbound));
  }

  /** Adds the lines of new hosts. @throws BAD_REQUEST, CONFLICT, DISK_FAILED. */
  addRecoveryKeys(entries: readonly RecoveryEntry[]): Promise<void> {
    return this.#queue.run(() => this.#extend(entries));
  }

  async #extend(added: readonly RecoveryEntry[]): Promise<void> {
    if (added.length === 0) return;
    const { party, deps } = this.#node;
    await extendRecoveryList(this.#node, added);
    const hosts = party.protection.list.map((one) => `${one.peerId} ${one.recipient}`);
    const event = { action: 'recovery.set', outcome: 'ok', details: { hosts } } as const;
    runAs(OWNER, () => deps.recorder.record({ actor: 'self', ...event }));
  }

  async #found(admins: readonly Administrator[]): Promise<void> {
    const node = this.#node;
    if (admins.length > 0 && node.accessLists.current === undefined)
      await node.installAccessList(firstAccessList(admins, node.roster.view.clusterId));
    if (node.roster.view.hardenedAt === undefined)
      await node.endorsements.approve({ kind: 'harden' });
  }

  /** Adds the recovery lines whose hosts have joined. A failure becomes a warning. */
  async bindWaitingLines(): Promise<void> {
    try {
      await this.#queue.run(() => this.#bind());
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      const hint = 'run `bzzz recovery set FILE` on this host';
      const warning = `cannot apply the recovery list from --recovery: ${message}`;
      this.#warnings = [`${warning}; ${hint}`];
      this.#node.deps.log.warn({ code, hint }, warning);
    }
  }

  async #bind(attended: readonly RecoveryLine[] = []): Promise<void> {
    const { roster, party } = this.#node;
    if (roster.status !== 'member' || !roster.checkpointReached) return;
    // Read the file only now, because `join` can replace it until the host is admitted.
    const pending = await setupAfterAdmission(this.#paths);
    if (pending === undefined) return;
    const { list } = party.protection;
    const { added, unbound } = bindNames(
      pending.recovery,
      list,
      roster.view,
      roster.self,
      attended,
      this.#node.network.names.list(),
    );
    await this.#extend(added);
    this.#warnings = unbound.map(({ warning }) => warning);
    if (unbound.length === pending.recovery.length) return;
    await savePendingSetup(this.#paths, { ...pending, recovery: unbound.map(({ line }) => line) });
  }
}
