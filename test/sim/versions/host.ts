/** A simulated host: an identity, a disk, a clock, and at most one running process. */
import type { PeerId } from '../../../src/base/brands.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { selfAgent } from '../../../src/ucxl/agents.ts';
import type { Rank } from '../../../src/ucxl/versions/store/version.ts';
import { Disk } from '../disk.ts';
import { Process } from './process.ts';
import type { World } from './world.ts';

export class Host {
  readonly world: World;
  readonly index: number;
  readonly signer: Signer;
  /** An address that only this host writes to. */
  readonly privateAddress: string;
  disk = new Disk();
  process: Process | undefined;
  wallOffset = 0;
  /** When its disk was last lost or rolled back. */
  lostAt = Number.NEGATIVE_INFINITY;
  /** The latest version of each address that this disk has had. */
  readonly latest = new Map<string, Rank>();
  /** Called when the process is killed, before the disk loses anything. */
  onKill = (): void => {};
  /** The time at which it learns of each other member. */
  readonly #learns = new Map<PeerId, number>();

  constructor(world: World, index: number, signer: Signer) {
    this.world = world;
    this.index = index;
    this.signer = signer;
    this.privateAddress = `ucxl://${selfAgent(signer.peerId)}:notes@lab:handbook/own.md`;
    this.setClock();
  }

  get id(): PeerId {
    return this.signer.peerId;
  }

  get name(): string {
    return `h${this.index + 1}`;
  }

  /** Whether its disk was never lost or rolled back. */
  get isIntact(): boolean {
    return this.lostAt < 0;
  }

  /** Sets a random clock offset. Clocks differ by up to ten minutes. */
  setClock(): void {
    this.wallOffset = this.world.rng.between(-300_000, 300_000);
  }

  knows(peer: PeerId): boolean {
    return this.world.peaceful || this.world.now >= (this.#learns.get(peer) ?? 0);
  }

  start(): void {
    if (this.process !== undefined) return;
    const process = new Process(this);
    this.process = process;
    this.world.trace(this, 'starts');
    process.start().catch((thrown: unknown) => this.world.caught(thrown));
  }

  /** Simulates SIGKILL, or with `power` a power failure, which also loses unsynced writes. */
  kill(power: boolean): void {
    const { process, world } = this;
    if (process === undefined) return;
    world.trace(this, power ? 'loses power' : 'is killed');
    process.dead = true;
    this.onKill();
    this.onKill = () => {};
    this.process = undefined;
    if (power) this.disk.losePower(world.rng.next());
    world.died(this);
  }

  /** Kills the process and swaps in another disk, either empty or an earlier snapshot. */
  replaceDisk(disk: Disk): void {
    const { rng, plan, now, hosts } = this.world;
    this.kill(false);
    this.disk = disk;
    this.lostAt = now;
    this.latest.clear();
    for (const { id } of hosts) {
      if (id !== this.id) this.#learns.set(id, now + rng.between(0, plan.rosterMs));
    }
  }
}
