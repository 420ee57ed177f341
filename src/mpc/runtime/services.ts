/**
 * What the party service keeps beside its sessions: shares, results, nonces, and what waits for
 * operators or for other hosts. `party.ts` opens it once. Sessions, requests and answers to peers
 * name the few members that they use.
 * @module
 */

import type { ClusterId, PeerId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Cancel } from '../../base/ports.ts';
import { certificateAddress } from '../certificate/certificate.ts';
import { CertificateExchange } from '../changes/certificates.ts';
import { ChangeDesk, type DeskDeps } from '../changes/desk.ts';
import { KeyStates } from '../changes/key-states.ts';
import { Retirements } from '../changes/retirements.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { ShareBook } from '../keys/share-book.ts';
import { RateBook } from '../policy/rate.ts';
import { Gatherings } from '../protocols/dkg/gatherings.ts';
import { ImportDesk } from '../protocols/dkg/imports.ts';
import { AttemptLatency } from '../protocols/sign/attempt-latency.ts';
import { LargeMessages } from '../protocols/sign/large-messages.ts';
import { NonceExchange } from '../protocols/sign/nonce-exchange.ts';
import { ResultBook } from '../protocols/sign/result-book.ts';
import type { PartyDeps, PartyOptions } from './ports.ts';
import { SessionTraces } from './session-traces.ts';

/** What the services need of the sessions, which are opened after them. */
export interface ServiceHooks {
  /** Whether sessions are under way: results are published behind them. */
  readonly isBusy: () => boolean;
  /** Makes the shares of terms that operators agreed to. */
  readonly deal: DeskDeps['deal'];
}

/** The services of one node. Nothing runs before `start`. */
export class Services {
  readonly deps: PartyDeps;
  readonly options: PartyOptions;
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  readonly results: ResultBook;
  /** What is left of key sessions at their addresses. */
  readonly traces: SessionTraces;
  readonly certificates: CertificateExchange;
  /** Comparisons of single keys with other hosts, and the conflicts that they found. */
  readonly states: KeyStates;
  /** The shares on this node. */
  readonly shares: ShareBook;
  /** How often each requester asked lately. */
  readonly rates = new RateBook();
  /** Changes of keys that operators decide. */
  readonly changes: ChangeDesk;
  /** Shares of keys from elsewhere that this node's operator imported. */
  readonly imports: ImportDesk;
  /** Keys that wait for their parties. */
  readonly gatherings: Gatherings;
  /** Commitments that are exchanged ahead of signatures. */
  readonly nonces: NonceExchange;
  /** How long signatures took lately, by key. */
  readonly latency: AttemptLatency;
  /** Messages above 1 MiB. */
  readonly large: LargeMessages;
  readonly #retirements: Retirements;
  readonly #unsubscribe: Cancel[] = [];

  constructor(options: PartyOptions, deps: PartyDeps, { isBusy, deal }: ServiceHooks) {
    this.deps = deps;
    this.options = options;
    this.self = deps.signer.peerId;
    this.clusterId = deps.roster().clusterId;
    const { self, clusterId, background } = this;
    this.large = new LargeMessages(deps);
    this.results = new ResultBook({ ...deps, large: this.large }, clusterId, isBusy);
    this.traces = new SessionTraces({ ...deps, clusterId });
    this.#retirements = new Retirements(deps, clusterId, (entry, by) =>
      this.changes.ask(entry, null, by),
    );
    this.states = new KeyStates(deps);
    this.certificates = new CertificateExchange(deps, {
      states: this.states,
      retired: (envelope) => this.#retirements.receive(envelope),
    });
    this.shares = new ShareBook({ ...deps, self, delegateMs: options.delegateMs });
    this.nonces = new NonceExchange({
      ...deps,
      clusterId,
      self,
      background,
      boot: options.boot,
      openShare: (key) => this.shares.open(key),
    });
    this.changes = new ChangeDesk({
      ...deps,
      kv: deps.changes,
      clusterId,
      deal,
      learnKeys: (from) => this.certificates.pull(from),
      amended: (entry, isFirst) => {
        this.publish(entry, isFirst ? 'author' : 'witness');
        background(
          'tell other hosts that a key is retired',
          this.#retirements.sendToOldHosts(entry),
        );
      },
    });
    this.imports = new ImportDesk(deps);
    this.gatherings = new Gatherings(deps, clusterId);
    this.latency = new AttemptLatency(deps.clock);
  }

  /** Running timers. */
  get timers(): number {
    const exchange = [this.imports, this.traces, this.gatherings, this.changes, this.states];
    const parts = [...exchange, this.results, this.large];
    return parts.reduce((sum, { timers }) => sum + timers, 0);
  }

  /** Answers peers from now on; the desk for changes starts later, on its own. */
  start(): void {
    this.results.resume();
    if (this.options.leavesTraces === true) this.traces.start();
    this.nonces.start();
    this.#unsubscribe.push(this.deps.keyring.onChange(() => this.nonces.prune()));
    this.certificates.start();
    this.states.start();
    this.imports.start();
    this.gatherings.start();
    this.#retirements.start();
  }

  close(): void {
    for (const stop of this.#unsubscribe.splice(0)) stop();
    this.states.close();
    this.nonces.close();
    this.shares.close();
    this.changes.close();
    this.results.close();
    this.traces.close();
    this.imports.close();
    this.large.close();
    this.gatherings.drain();
  }

  /** A key, or a new epoch of one, is known. */
  renewed(entry: KeyEntry): void {
    this.#retirements.report(entry);
    this.background('settle a share', this.shares.update(entry));
  }

  /** Publishes a key's certificate at its address; a failure is logged. */
  readonly publish = (entry: KeyEntry, role: 'author' | 'witness'): void => {
    const { key, certificate, isPortable } = entry;
    // Every release validates a record as a self-contained chain, and would refuse this one.
    if (!isPortable) return;
    const address = certificateAddress(key.keyId, this.deps.roster().clusterName);
    this.background(
      'publish the certificate of a key',
      this.deps.records.publish(address, certificate, role),
    );
  };

  /**
   * Runs work that nobody waits for; its failure is logged.
   * @param what completes "could not …".
   */
  readonly background = (what: string, work: Promise<unknown>): void => {
    work.catch((thrown: unknown) => {
      const { code, message } = toBzzzError(thrown);
      this.deps.logger.warn({ what, code, hint: REPORT_IT }, `could not ${what}: ${message}`);
    });
  };
}
