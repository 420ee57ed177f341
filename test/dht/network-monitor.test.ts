/** Tests when an overloaded host probes the network again after a fallback. */
import { expect, it, vi } from 'vitest';
import { withDefaults } from '../../src/dht/backends/hybrid-options.ts';
import { type MonitorDeps, NetworkMonitor } from '../../src/dht/backends/network-monitor.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { quietLogger } from '../support/world.ts';

it.each([
  [8_000, {}],
  [250, { fallbackBackoff: 250 }],
  [1_000, { healthCheckInterval: 3_000 }],
])('probes after %d ms with the settings %j', (ms, settings) => {
  const clock = overloadedClock(350);
  const onNetwork = vi.fn<MonitorDeps['network']['onNetwork']>(() => () => {});
  const probe = vi.fn(() => new Promise<never>(() => {}));
  const monitor = new NetworkMonitor(withDefaults({ ...settings, fallbackThresholdErrors: 1 }), {
    network: { onNetwork, probe },
    clock,
    log: quietLogger,
    onOpened: () => {},
    onClosed: () => {},
  });
  monitor.start();
  onNetwork.mock.calls[0]![0]({ ok: false, ms: 0 });
  clock.advance(ms - 1);
  expect(probe).not.toHaveBeenCalled();
  clock.advance(1);
  expect(probe).toHaveBeenCalledOnce();
});
