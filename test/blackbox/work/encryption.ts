/** Encrypts a file for one host before the faults, and reads it on two hosts after them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mapOutput } from '../history.ts';
import type { Workload } from '../round.ts';

export const encryption: Workload = async () => async (round) => {
  const { recorder } = round;
  const reader = round.anyHost();
  const value = round.unique('secret');
  const address = `encrypted/${round.name}`;
  const file = join(reader.home, 'secret');
  writeFileSync(file, value);
  const input = { address, value, reader: reader.name };
  // On a busy machine, the first fault can begin before the command has ended.
  const isStored = await round.eventually(`${reader.name} stores ${address}`, async () => {
    const { result } = await recorder.record('encrypt', reader.name, input, async () =>
      mapOutput(
        await reader.command('put', address, '--file', file, '--for', reader.peerId),
        () => ({}),
      ),
    );
    return result === 'ok';
  });
  return async () => {
    if (!isStored) return;
    for (const host of [reader, round.anyHost(reader)]) {
      await round.eventually(`${host.name} decrypts or refuses ${address}`, async () => {
        const outcome = await recorder.record('decrypt', host.name, { address }, async () =>
          mapOutput(await host.command('get', address), (text) => ({ value: text })),
        );
        return outcome.result === 'ok' || (host !== reader && outcome.code === 'EXIT_7');
      });
    }
  };
};
