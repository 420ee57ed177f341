/**
 * What the program has seen at addresses, so that no host takes it back to something older. Pure.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { placeOf } from './places.ts';

const PLACES = 10_000;
const VERSIONS = 65_536;

export interface SeenVersion {
  readonly address: string;
  readonly version: number;
  readonly pin: string | null;
  readonly kind: 'put' | 'rm' | 'conflict';
}

/** The newest version of each address, as far as this program knows. */
export class Newest {
  readonly #versions = new BoundedMap<string, number>(PLACES);

  /** 0 if nothing is known. */
  at(address: string): number {
    return this.#versions.get(placeOf(address) ?? '') ?? 0;
  }

  note(address: string, version: number | null): void {
    const place = placeOf(address);
    if (place === undefined || version === null || version <= this.at(address)) return;
    this.#versions.set(place, version);
  }
}

/** What one stream has told, so that another host does not tell it again. */
export class Told {
  readonly #newest = new BoundedMap<string, number>(PLACES);
  readonly #versions = new BoundedMap<string, true>(VERSIONS);

  /** Whether a version is news, which it is once. */
  isNews({ address, version, pin, kind }: SeenVersion): boolean {
    const id = `${address} ${version} ${pin}`;
    const newest = this.#newest.get(address) ?? 0;
    // What another host has had to skip is overtaken. Who stands beside it, is not.
    if (this.#versions.get(id) === true || (kind !== 'conflict' && version < newest)) return false;
    this.#versions.set(id, true);
    this.#newest.set(address, Math.max(newest, version));
    return true;
  }
}
