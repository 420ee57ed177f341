/**
 * Applies the budget table to calls of the control API, after authentication and before the body is
 * read.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Budget, ROUTE_BUDGETS, type RouteName } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { measureBytes } from './measure.ts';
import { type Account, Meter, overRate } from './meter.ts';
import { OWNER, runAs } from './sender.ts';

interface Exchange {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse;
}

/** Guards the registration of a route against casts. @throws INTERNAL without a budget. */
export function budgetOf(name: RouteName): Budget {
  if (Object.hasOwn(ROUTE_BUDGETS, name)) return ROUTE_BUDGETS[name];
  throw new BzzzError('INTERNAL', `the route ${name} has no budget`);
}

export class RouteDispatcher {
  readonly #meter: Meter;

  constructor(clock: Clock) {
    this.#meter = new Meter(clock);
  }

  /**
   * Charges a call and runs its handler in the sender's turn. Bodies may be streamed, so their bytes
   * in both directions are charged when the response ends.
   * @throws BUSY above the rate; what `handle` throws.
   */
  async dispatch<T>(account: Account, exchange: Exchange, handle: () => Promise<T>): Promise<T> {
    const { sender, budget } = account;
    if (sender === OWNER) return runAs(OWNER, handle);
    this.#charge(account);
    if (budget.shared !== undefined) {
      const { name, rate } = budget.shared;
      this.#charge({ sender, name, budget: { ...budget, rate } });
    }
    const { socket } = exchange.incoming;
    const transferred = (): number => socket.bytesRead + socket.bytesWritten;
    const before = transferred();
    exchange.outgoing.once('close', () => {
      this.#meter.chargeMore(account, measureBytes(transferred() - before));
    });
    await this.#meter.turn(sender);
    return runAs(sender, handle);
  }

  #charge(account: Account): void {
    const waitMs = this.#meter.charge(account, measureBytes(0));
    if (waitMs > 0) throw overRate(account, waitMs);
  }
}
