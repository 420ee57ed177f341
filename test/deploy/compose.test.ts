/**
 * Validates the compose file and the documented image builds. `test/lan/containers.test.ts` runs
 * the services.
 */
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { run } from '../support/cluster.ts';
import { pages, readPage } from '../support/pages.ts';

it('docker-compose accepts the compose file', async ({ skip }) => {
  const check = ['--file', 'deploy/compose.yaml', 'config', '--quiet'];
  const ran = await run('docker-compose', check).catch(() => undefined);
  if (ran === undefined) {
    console.warn('skipped: there is no docker-compose');
    skip();
  }
  expect(ran).toMatchObject({ code: 0, stderr: '' });
});

it('only the first service builds the image', () => {
  const { services } = parse(readPage('deploy/compose.yaml'), { merge: true });
  const names = Object.keys(services);
  expect(names.filter((name) => 'build' in services[name])).toEqual(names.slice(0, 1));
});

it('every documented image build enables BuildKit, which the Dockerfile needs', () => {
  expect(readPage('deploy/Dockerfile')).toContain('RUN --mount');
  const builds = [...pages(), 'deploy/Dockerfile'].flatMap(
    (page) => readPage(page).match(/.*docker build.*/g) ?? [],
  );
  expect(builds).not.toEqual([]);
  for (const line of builds) expect(line).toContain('DOCKER_BUILDKIT=1 docker build');
});
