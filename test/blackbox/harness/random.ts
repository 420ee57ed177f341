import { hash } from 'node:crypto';

/** A seeded random number generator: SHA-256 in counter mode. */
export class Random {
  readonly #seed: string;
  #counter = 0;

  constructor(seed: string) {
    this.#seed = seed;
  }

  between(min: number, max: number): number {
    const bits = hash('sha256', `${this.#seed}/${this.#counter++}`, 'buffer').readUInt32BE();
    return min + (bits / 2 ** 32) * (max - min);
  }

  chance(probability: number): boolean {
    return this.between(0, 1) < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.between(0, items.length))]!;
  }

  shuffle<T>(items: readonly T[]): T[] {
    return items
      .map((item) => ({ item, rank: this.between(0, 1) }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ item }) => item);
  }
}
