// Preloaded into daemons. Offsets the wall clock by the milliseconds in the file TEST_CLOCK_FILE,
// and jumps whenever that file changes. As with a real jump, timers are not affected.
import { openSync, readSync, watchFile } from 'node:fs';

const file = process.env.TEST_CLOCK_FILE;
// The file stays open, because the daemon may run out of descriptors.
const fd = openSync(file);
const buffer = Buffer.alloc(32);
const read = () => Number(buffer.toString('utf8', 0, readSync(fd, buffer, { position: 0 })));
let offset = read();
watchFile(file, { persistent: false, interval: 250 }, () => {
  offset = read();
});

const RealDate = Date;
const realNow = Date.now;
RealDate.now = () => realNow() + offset;
globalThis.Date = new Proxy(RealDate, {
  construct: (target, args, newTarget) =>
    Reflect.construct(target, args.length === 0 ? [RealDate.now()] : args, newTarget),
});
