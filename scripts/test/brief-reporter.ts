/** The output of `npm test`: failures in full, the reasons for skipped tests, and the summary. */
import type { UserConsoleLog } from 'vitest';
import { DefaultReporter, type TestModule, type TestResult } from 'vitest/node';

export class BriefReporter extends DefaultReporter {
  readonly #skipReasons = new Set<string>();

  constructor() {
    super({ silent: 'passed-only' });
  }

  protected override printTestModule(module: TestModule): void {
    if (module.state() === 'failed') super.printTestModule(module);
  }

  /** Prints each line that starts with `skipped:` once. Other logs appear only if their test fails. */
  override onUserConsoleLog(log: UserConsoleLog, state?: TestResult['state']): void {
    for (const line of log.content.match(/^skipped: .*/gm) ?? []) {
      if (!this.#skipReasons.has(line)) this.log(line);
      this.#skipReasons.add(line);
    }
    super.onUserConsoleLog(log, state);
  }
}
