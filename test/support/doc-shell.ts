/** Runs commands from the docs in a shell on a test node. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { bzzzPath, run, type TestNode, until } from './cluster.ts';

/** The test user owns the daemons, so `sudo` just runs its command. */
const SUDO = 'sudo() { "$@"; }\n';
/** Each call has its own script, because calls on one node can overlap. */
let scripts = 0;

/**
 * Runs shell lines in the node's home directory.
 * @param answer the input for terminal prompts.
 * @returns the output.
 * @throws if any line fails.
 */
export async function type(node: TestNode, lines: string, answer?: string): Promise<string> {
  const script = `typed-${scripts++}`;
  writeFileSync(join(node.home, script), SUDO + lines);
  const [command = '', ...args] =
    answer === undefined
      ? ['sh', '-e', script]
      : ['script', '-qec', `sh -e ${script}`, '/dev/null'];
  const path = `${dirname(bzzzPath)}:${process.env.PATH}`;
  const ran = await run(command, args, {
    env: { ...node.env, PATH: path, SHELL: '/bin/sh', NO_COLOR: '1' },
    cwd: node.home,
    ...(answer === undefined ? {} : { input: answer }),
  });
  const printed = ran.stdout + ran.stderr;
  if (ran.code !== 0) throw new Error(`${node.name}: ${lines} -> ${ran.code}\n${printed}`);
  return printed;
}

/**
 * Repeats the command `look` until a session awaits approval, then runs the approval command that
 * it prints.
 */
export async function agree(node: TestNode, look = 'bzzz session ls'): Promise<void> {
  const yes = await until(
    `${node.name} is asked`,
    async () => /^pending approval: (.*)$/m.exec(await type(node, look))?.[1],
  );
  await type(node, yes);
}
