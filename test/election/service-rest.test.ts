/** Tests the election service of an idle cluster, in virtual time. */
import { afterEach, expect, it } from 'vitest';
import { ElectionLab, until } from './service-lab.ts';

let lab: ElectionLab;
afterEach(() => lab.stop());

it('rests, and abandons a request to a silent leader once it has a successor', async () => {
  lab = new ElectionLab(3);
  await lab.start(3);
  const leader = await lab.leader();
  await until('all hosts rest', () => lab.nodes.every(({ election }) => election.isResting));
  const { election } = lab.nodes.find((node) => node !== leader)!;
  expect(await election.unlessReplaced(Promise.resolve('response'))).toBe('response');

  lab.net.tamper = ({ from, to }) => ([from, to].includes(leader.peerId) ? 'drop' : 'pass');
  election.wake();
  expect(election.isResting).toBe(false);
  await expect(election.unlessReplaced(new Promise(() => {}))).rejects.toMatchObject({
    code: 'LEADERSHIP_LOST',
  });
  expect(election.leader()).toBeDefined();
  expect(election.leader()?.peerId).not.toBe(leader.peerId);
});
