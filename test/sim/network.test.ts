/** Checks that the election simulator's streams behave like real ones. */
import { expect, it, vi } from 'vitest';
import { World } from './world.ts';

it('syncs rosters on a new stream even if an exchange on the old stream is still pending', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const world = new World(seed, { trace: false, outcomes: false });
    world.run(250);
    world.endFaults();
    world.net.disconnect(1, 0, true);
    world.syncRosters(1, 0);
    const exchange = vi.spyOn(world, 'exchange');
    world.net.heal();
    world.run(61);
    const [one, other] = world.list;
    const pairs = exchange.mock.calls.map(([from, to]) => `${from} ${to}`);
    expect(pairs, `seed ${seed}`).toContain(`${other?.id} ${one?.id}`);
  }
});
