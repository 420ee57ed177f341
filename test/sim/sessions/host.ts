/** A simulated host: an identity, a disk, a skewed clock and at most one running process. */
import type { PeerId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import type { Signer } from '../../../src/base/ports.ts';
import type { Disk } from '../disk.ts';
import type { Cluster } from './cluster.ts';
import { Process } from './process.ts';

export class Host {
  readonly world: Cluster;
  readonly index: number;
  readonly signer: Signer;
  disk: Disk;
  process: Process | undefined;
  /** If true, the host is never restarted. */
  staysDown = false;
  readonly rate: number;
  readonly wallOffset: number;

  constructor(world: Cluster, index: number, signer: Signer, disk: Disk) {
    this.world = world;
    this.index = index;
    this.signer = signer;
    this.disk = disk;
    const { rng, plan } = world;
    this.rate = 1 + rng.between(-plan.skew, plan.skew);
    this.wallOffset = rng.between(-300_000, 300_000);
  }

  get id(): PeerId {
    return this.signer.peerId;
  }

  get name(): string {
    return `h${this.index + 1}`;
  }

  get up(): boolean {
    return this.process !== undefined;
  }

  get runs(): boolean {
    return this.process?.runs === true;
  }

  start(): void {
    if (this.up || this.staysDown) return;
    if (this.disk.full) {
      this.world.at(50, () => this.start());
      return;
    }
    // Keep the boot counter on disk like the real one, so restoring a disk rolls it back.
    const boot = 1 + this.disk.keys('boot!').length;
    const process = new Process(this, boot);
    this.process = process;
    this.world.trace(this, `starts, boot ${boot}`);
    this.world.net.connectAll(this);
    this.disk
      .port(process, 'boot!')
      .put(`${boot}`, encode(boot), { sync: true })
      .then(() => process.start())
      .catch((thrown: unknown) => {
        // A full disk prevents the daemon from starting, and its supervisor retries.
        if (process.dead) return;
        if (this.disk.full) this.kill(false);
        else this.world.caught(thrown);
      });
  }

  /** Kills the process. With `power`, writes that were not synced are lost too. */
  kill(power: boolean): void {
    const { process, world } = this;
    if (process === undefined) return;
    world.trace(this, power ? 'loses power' : 'is killed');
    process.dead = true;
    this.process = undefined;
    if (power) this.disk.losePower(world.rng.next());
    world.died(this);
  }

  pause(): void {
    if (!this.runs) return;
    this.world.trace(this, 'is paused');
    this.process?.pause();
  }

  resume(): void {
    if (this.process?.paused !== true) return;
    this.world.trace(this, 'resumes');
    this.process.resume();
  }
}
