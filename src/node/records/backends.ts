/**
 * Lists and switches the backends of all components that have them, such as the record store and
 * peer discovery. The backend `mock` works from local data, `real` uses the network, and `hybrid`
 * uses the network but falls back to local data. Isolating a component forces it to `mock`.
 *
 * This class serves `bzzz backend`, `bzzz isolate` and configuration reloads. Each change emits an
 * event and a log line. Changes are not persisted, so a restart returns to the configured backends.
 * @module
 */
import type { BackendMeter, BackendMetrics, ServingBackend } from '../../base/backend-meter.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Logger } from '../../base/ports.ts';
import {
  type Choice,
  mainBackend,
  type Switch,
  type SwitchChange,
  type SwitchCommand,
} from '../../base/switch.ts';
import type { BackendView } from '../../schemas/schemas.ts';

export interface SwitchedComponent {
  readonly choice: Switch;
  readonly meter: BackendMeter;
  /** The backend that `hybrid` is currently using. */
  readonly hybridBackend: ServingBackend;
}

/** Who made a change. */
export type SwitchedBy = 'operator' | 'configuration';

export interface BackendsDeps {
  readonly components: readonly SwitchedComponent[];
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  readonly log: Logger;
}

/** The name that events use for a component's state. */
const stateName = (state: SwitchChange['after']): string =>
  state.isolated ? 'isolated' : state.chosen.backend;

export class Backends {
  readonly #components: ReadonlyMap<string, SwitchedComponent>;
  readonly #deps: BackendsDeps;
  /** The component of each change that has not been rolled back, oldest first. */
  #changed: string[] = [];
  #by: SwitchedBy = 'operator';

  constructor(deps: BackendsDeps) {
    this.#deps = deps;
    this.#components = new Map(deps.components.map((one) => [one.choice.component, one]));
    for (const { choice } of deps.components) choice.onChange((change) => this.#report(change));
  }

  list(): readonly BackendView[] {
    return [...this.#components.values()].map(viewOf);
  }

  metrics(): readonly BackendMetrics[] {
    return [...this.#components.values()].map(({ meter }) => meter.metrics());
  }

  /** Failed requests to the network since the start, by component. */
  networkErrors(): ReadonlyMap<string, number> {
    return new Map([...this.#components].map(([name, { meter }]) => [name, meter.networkErrors()]));
  }

  /** @throws NOT_FOUND, BAD_REQUEST. */
  set(component: string, choice: Choice, by: SwitchedBy = 'operator'): BackendView {
    return this.#apply(component, { kind: 'set', choice }, by);
  }

  /** @throws NOT_FOUND. */
  isolate(component: string): BackendView {
    return this.#apply(component, { kind: 'isolate' }, 'operator');
  }

  /**
   * Undoes a component's last change.
   * @param component defaults to the one that was changed last.
   * @throws NOT_FOUND; CONFLICT if there is no change to undo.
   */
  rollback(component?: string): BackendView {
    const name = component ?? this.#changed.at(-1) ?? [...this.#components.keys()][0] ?? '';
    return this.#apply(name, { kind: 'rollback' }, 'operator');
  }

  #apply(component: string, command: SwitchCommand, by: SwitchedBy): BackendView {
    const found = this.#components.get(component);
    if (found === undefined) {
      const known = [...this.#components.keys()].join(', ');
      throw new BzzzError('NOT_FOUND', `unknown component "${component}"`, {
        why: `the components with backends are ${known}`,
        hint: 'run `bzzz backend show` to list the components',
      });
    }
    this.#by = by;
    found.choice.apply(command);
    return viewOf(found);
  }

  #report({ component, command, before, after }: SwitchChange): void {
    if (command === 'rollback') {
      const at = this.#changed.lastIndexOf(component);
      if (at >= 0) this.#changed.splice(at, 1);
    } else {
      this.#changed = [...this.#changed, component].slice(-LIMITS.switchHistory);
    }
    const data = {
      command,
      from: stateName(before),
      to: stateName(after),
      percent: after.chosen.percent,
      by: this.#by,
    };
    this.#deps.emit('backend.switched', { component, ...data });
    // Log the switched component as `switched`, because the log field `component` already names the
    // part of the daemon that is logging.
    this.#deps.log.info({ switched: component, ...data }, 'switched backend');
  }
}

function viewOf(one: SwitchedComponent): BackendView {
  const { choice } = one;
  const { component, state } = choice;
  const { chosen, isolated, generation, previous } = state;
  const main = mainBackend(state);
  return {
    component,
    backend: chosen.backend,
    active: main === 'hybrid' ? one.hybridBackend : main,
    percent: chosen.percent,
    isolated,
    generation,
    previous,
  };
}
