/** Log lines when the output is full, gone or stuck, and when it recovers. */
import { describe, expect, it } from 'vitest';
import { LogBuffer, type LogOutput } from '../../../src/system/log/buffer.ts';

/** A log with room for `room` bytes, then an error, or no answer when there is none. */
class FakeLog implements LogOutput {
  room = Number.POSITIVE_INFINITY;
  error: Error | undefined;
  text = '';
  timers: (() => void)[] = [];

  write(bytes: Uint8Array): number {
    const taken = Math.min(bytes.length, this.room);
    if (taken === 0 && this.error !== undefined) throw this.error;
    this.room -= taken;
    this.text += Buffer.from(bytes.subarray(0, taken)).toString();
    return taken;
  }

  later(next: () => void): void {
    this.timers.push(next);
  }

  /** Room again, and the time of the next attempt. */
  open(room = Number.POSITIVE_INFINITY): void {
    this.room = room;
    for (const next of this.timers.splice(0)) next();
  }
}

function setUp(limitBytes = 100) {
  const log = new FakeLog();
  const notice = ({ lines, reason }: { lines: number; reason: string }) =>
    `[${lines} lost: ${reason}]\n`;
  const lines = new LogBuffer(log, notice, limitBytes);
  const write = (...all: string[]) => {
    for (const line of all) lines.write(`${line}\n`);
  };
  return { log, lines, write };
}

describe('a log', () => {
  it('that takes lines has them before the call returns', () => {
    const { log, lines, write } = setUp();
    write('a', 'b');
    expect(log.text).toBe('a\nb\n');
    expect(lines.losses).toEqual({ lines: 0 });
  });

  it('that fails loses lines, counts them, and says so once when it works again (P5)', () => {
    const { log, lines, write } = setUp();
    log.room = 0;
    log.error = new Error('no space');
    write('a', 'b', 'c');
    expect(lines.losses).toEqual({ lines: 3, reason: 'no space' });
    log.open();
    write('d', 'e');
    expect(log.text).toBe('[3 lost: no space]\nd\ne\n');
    expect(lines.losses.lines).toBe(3);
  });

  it('that fails in the middle of a line goes on with a new one', () => {
    const { log, write } = setUp();
    log.room = 2;
    log.error = new Error('no space');
    write('abcd');
    log.open(3);
    write('efgh');
    log.open();
    write('ijkl');
    expect(log.text).toBe('ab\n[1\n[2 lost: no space]\nijkl\n');
  });

  it('that is stuck gets everything in order once it is read, in pieces too', () => {
    const { log, lines, write } = setUp();
    log.room = 3;
    write('ab', 'cd', 'ef');
    expect(log.text).toBe('ab\n');
    expect(log.timers).toHaveLength(1);
    log.open(2);
    log.open();
    expect(log.text).toBe('ab\ncd\nef\n');
    expect(lines.losses).toEqual({ lines: 0 });
  });

  it('that stays stuck costs bounded memory; the gap is told where it is (P3)', () => {
    const { log, lines, write } = setUp(6);
    log.room = 0;
    write('ab', 'cd', 'ef', 'g');
    expect(lines.losses.lines).toBe(2);
    log.open();
    write('hi');
    expect(log.text).toBe('ab\ncd\n[2 lost: its reader is too slow]\nhi\n');
  });

  it('that goes away while lines wait counts those too, and not its own notices', () => {
    const { log, lines, write } = setUp(6);
    log.room = 0;
    write('ab', 'cd', 'ef');
    log.error = new Error('gone');
    log.open(0);
    write('gh', 'ij');
    expect(lines.losses).toEqual({ lines: 5, reason: 'gone' });
  });

  it('is written out at the end, as far as somebody reads', () => {
    const { log, lines, write } = setUp();
    log.room = 0;
    write('ab', 'cd');
    expect(lines.flush()).toBe(false);
    log.room = 4;
    expect(lines.flush()).toBe(false);
    log.room = 9;
    expect(lines.flush()).toBe(true);
    expect(log.text).toBe('ab\ncd\n');
  });
});
