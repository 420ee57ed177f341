import { expect, it, vi } from 'vitest';
import { applyFile } from '../../../src/cli/commands/users/edits.ts';
import { exported, FIRST, lab, minus } from './lab.ts';

it('names the users that a file removes, also when it is applied again', async () => {
  const { ada } = lab();
  const edit = applyFile({ ...(await exported(minus(FIRST, 'bob'))), serial: 1 });
  const beforeSubmit = vi.fn().mockRejectedValue(new Error('cannot revoke'));
  await expect(ada.run(edit, { beforeSubmit })).rejects.toThrow('cannot revoke');
  expect(beforeSubmit).toHaveBeenCalledWith(expect.anything(), ['bob']);
  expect(await ada.run(edit)).toMatchObject({ status: 'applied', removed: ['bob'] });
  expect(await ada.run(edit)).toMatchObject({ status: 'unchanged', removed: ['bob'] });
});
