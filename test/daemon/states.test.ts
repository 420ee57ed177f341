/**
 * Tests the state machine of `bzzz daemon --wait`: setup requests run one at a time, each gets one
 * response, and the node starts as soon as it exists.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type Effect,
  INITIAL_STATE,
  type Input,
  type State,
  step,
} from '../../src/daemon/setup/states.ts';

/** Applies the inputs in order, and returns the final state and all effects. */
function play(...inputs: Input[]): { state: State; effects: Effect[] } {
  let state = INITIAL_STATE;
  const effects = inputs.flatMap((input) => {
    const next = step(state, input);
    state = next.state;
    return next.effects;
  });
  return { state, effects };
}

const request = (id: number): Input => ({ type: 'request', id });
const done = (hasNode: boolean): Input => ({ type: 'done', hasNode });
const stop: Input = { type: 'stop' };
const found: Input = { type: 'found' };

it.each<[string, Input[], State['type'], string[]]>([
  [
    'runs the node after a successful request',
    [request(1), done(true)],
    'set up',
    ['execute 1', 'run the node'],
  ],
  ['keeps waiting after a failed request', [request(1), done(false)], 'waiting', ['execute 1']],
  [
    'executes two requests in order',
    [request(1), request(2), done(true), done(true)],
    'set up',
    ['execute 1', 'execute 2', 'run the node'],
  ],
  [
    'executes a queued request after a failed one',
    [request(1), request(2), done(false), done(true)],
    'set up',
    ['execute 1', 'execute 2', 'run the node'],
  ],
  ['runs a node that an offline command wrote', [found, found], 'set up', ['run the node']],
  ['refuses requests after a stop', [stop, request(1)], 'ended', ['end', 'refuse 1']],
  [
    'finishes the running request on a stop, and refuses the rest',
    [request(1), request(2), stop, request(3), done(true)],
    'ended',
    ['execute 1', 'refuse 2', 'refuse 3', 'end'],
  ],
  [
    'still executes requests once the node exists',
    [found, request(1), done(true)],
    'set up',
    ['run the node', 'execute 1'],
  ],
])('%s', (_, inputs, is, expected) => {
  const { state, effects } = play(...inputs);
  expect(state.type).toBe(is);
  const text = effects.map((effect) =>
    'id' in effect ? `${effect.type} ${effect.id}` : effect.type,
  );
  expect(text).toEqual(expected);
});

it('runs one request at a time until a node exists, and responds to each exactly once', async () => {
  const what = fc.constantFrom('request', 'good', 'bad', 'found', 'stop');
  await fc.assert(
    fc.property(fc.array(what, { maxLength: 30 }), (script) => {
      let state = INITIAL_STATE;
      let [last, running, ends] = [0, 0, 0];
      const responded: number[] = [];
      const take = (input: Input): void => {
        const next = step(state, input);
        state = next.state;
        for (const effect of next.effects) {
          if ('id' in effect) responded.push(effect.id);
          else ends++;
          if (effect.type === 'execute') running++;
        }
        if (state.type !== 'set up') expect(running).toBeLessThanOrEqual(1);
      };
      const finish = (hasNode: boolean): void => {
        if (running === 0) return;
        running--;
        take(done(hasNode));
      };
      for (const word of script) {
        if (word === 'request') take(request(++last));
        else if (word === 'found') take(found);
        else if (word === 'stop') take(stop);
        else finish(word === 'good');
      }
      while (running > 0) finish(false);
      expect(responded.sort((a, b) => a - b)).toEqual(
        Array.from({ length: last }, (_, i) => i + 1),
      );
      expect(ends).toBeLessThanOrEqual(1);
    }),
  );
});
