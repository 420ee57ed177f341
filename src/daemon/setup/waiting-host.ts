/**
 * The I/O shell around the state machine of `bzzz daemon --wait`. Until the host belongs to a
 * cluster, this shell executes setup requests (`init` and `join`) one at a time. It also polls the
 * data directory, in case another command writes a node there. A node exists once the directory has
 * an identity key and the cluster's genesis record.
 * @module
 */

import type {
  DaemonContext,
  DaemonParts,
  NodeContext,
  SetupContext,
} from '../../api/core/context.ts';
import { BzzzError } from '../../base/errors.ts';
import type { EffectiveConfig } from '../../config/config.ts';
import { setupHandlers } from '../../node/setup/handlers.ts';
import { dataDirPaths, exists } from '../../storage/datadir.ts';
import {
  type Effect,
  INITIAL_STATE,
  type Input,
  type RequestId,
  type State,
  step,
} from './states.ts';

/** How often to check whether another command, such as `bzzz restore`, has written a node. */
const POLL_MS = 1_000;

/** A queued setup request. `run` executes it and returns a callback that responds to the client. */
interface SetupRequest {
  run(): Promise<() => void>;
  refuse(): void;
}

/** Executes `init` and `join` requests in order until a node exists. */
export class WaitingHost {
  readonly #hasNode: () => Promise<boolean>;
  readonly #before: SetupContext;
  readonly #requests = new Map<RequestId, SetupRequest>();
  readonly #end = Promise.withResolvers<'node' | 'stopped'>();
  #state: State = INITIAL_STATE;
  #last: RequestId = 0;
  /** Resolves when the state machine leaves the state `setting up`. */
  #settled = Promise.withResolvers<void>();

  /**
   * @param hasNode whether the data directory contains a complete node.
   * @param before creates the context that API calls use until a node exists.
   */
  constructor(hasNode: () => Promise<boolean>, before: (host: WaitingHost) => SetupContext) {
    this.#hasNode = () => hasNode().catch(() => false);
    this.#before = before(this);
  }

  /**
   * Waits until a node exists.
   * @returns `stopped` if `stop` resolves first.
   */
  async wait(stop: Promise<void>): Promise<'node' | 'stopped'> {
    void stop.then(() => this.#apply({ type: 'stop' }));
    let hadNode = false;
    const poll = async (): Promise<void> => {
      const hasNode = this.#state.type === 'waiting' && (await this.#hasNode());
      // Require the node in two consecutive polls. At the first poll, the command that wrote the
      // node may still have the database open.
      if (hasNode && hadNode) this.#apply({ type: 'found' });
      hadNode = hasNode;
    };
    const timer = setInterval(() => void poll(), POLL_MS);
    return this.#end.promise.finally(() => clearInterval(timer));
  }

  /**
   * Queues a setup request, which runs even if its client disconnects.
   * @throws any error of `work`; DRAINING while the daemon is stopping.
   */
  enqueue<T>(work: () => Promise<T>): Promise<T> {
    const id = ++this.#last;
    return new Promise<T>((done, fail) => {
      this.#requests.set(id, {
        run: () =>
          work().then(
            (result) => () => done(result),
            (thrown: unknown) => () => fail(thrown),
          ),
        refuse: () => fail(new BzzzError('DRAINING', 'the daemon is shutting down')),
      });
      this.#apply({ type: 'request', id });
    });
  }

  /**
   * The context for an API call. Calls wait while a setup request is running,
   * so that `bzzz invite` right after `bzzz init` finds the node.
   */
  async context(node: Promise<NodeContext>): Promise<DaemonContext> {
    while (this.#state.type === 'setting up') await this.#settled.promise;
    return this.#state.type === 'set up' ? node : this.#before;
  }

  #apply(input: Input): void {
    const { state, effects } = step(this.#state, input);
    const hasSettled = this.#state.type === 'setting up' && state.type !== 'setting up';
    this.#state = state;
    for (const effect of effects) this.#run(effect);
    if (!hasSettled) return;
    this.#settled.resolve();
    this.#settled = Promise.withResolvers();
  }

  #run(effect: Effect): void {
    if (effect.type === 'end') this.#end.resolve('stopped');
    else if (effect.type === 'run the node') this.#end.resolve('node');
    else {
      const request = this.#requests.get(effect.id);
      this.#requests.delete(effect.id);
      if (effect.type === 'refuse') request?.refuse();
      else if (request !== undefined) void this.#execute(request);
    }
  }

  /**
   * Responds only after the state has changed, so that the client's next call sees the new state.
   */
  async #execute(request: SetupRequest): Promise<void> {
    const respond = await request.run();
    this.#apply({ type: 'done', hasNode: await this.#hasNode() });
    respond();
  }
}

/** Creates a {@link WaitingHost} for the configured data directory. */
export function waitingHost(daemon: DaemonParts, effective: EffectiveConfig): WaitingHost {
  const handlers = setupHandlers(effective, () => null);
  const startedAt = daemon.clock.now();
  const paths = dataDirPaths(effective.config.dataDir);
  const hasNode = async (): Promise<boolean> =>
    (await exists(paths.identityKey)) && (await exists(paths.genesis));
  return new WaitingHost(hasNode, (host) => ({
    ...daemon,
    node: undefined,
    settings: { effective },
    startedAt,
    setup: {
      init: (request) => host.enqueue(() => handlers.init(request)),
      join: (...request) => host.enqueue(() => handlers.join(...request)),
    },
  }));
}
