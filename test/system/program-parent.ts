/** A parent process for program.test.ts, which runs shell scripts in sequence. */
import { Program } from '../../src/system/program.ts';

const { scripts, inputBytes, ...options } = JSON.parse(process.argv[2] ?? '');
const input = inputBytes === undefined ? {} : { input: Buffer.alloc(inputBytes) };
for (const script of scripts)
  await Program.run('/bin/sh', ['-c', script], { ...options, ...input });
process.stdout.write('done\n');
