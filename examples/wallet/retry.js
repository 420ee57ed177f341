import { setTimeout as sleep } from 'node:timers/promises';

const UNAVAILABLE = [502, 503, 504];

/** Repeats an idempotent call with exponential backoff while hosts are unavailable. */
export async function retry(call, patienceMs = 600_000) {
  const deadline = Date.now() + patienceMs;
  for (let delay = 500; ; delay = Math.min(2 * delay, 10_000)) {
    try {
      return await call();
    } catch (error) {
      if (!UNAVAILABLE.includes(error.http) || Date.now() > deadline) throw error;
      console.error(`Retrying after ${error.code}: ${error.message}`);
      await sleep(delay);
    }
  }
}
