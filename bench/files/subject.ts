/**
 * The interface of a cluster under test in the file benchmark. Every subject gets sequential
 * requests over keep-alive connections, with the content as a JSON string.
 */

/**
 * Election timing for all subjects. This many daemons on few cores cannot meet shorter timeouts.
 */
export const TIMING = { heartbeatMs: 500, electionMs: 5_000 };

/** A file that has been written. */
export interface Written {
  /** The write latency. */
  readonly ms: number;
  /** The name under which to read the file. */
  readonly name: string;
  /** The host to read from. If possible, one that must fetch the content from a peer. */
  readonly reader: number;
  readonly content: Buffer;
}

/** How a host determines the latest version. */
export type Source = 'own copy' | 'majority';

export interface Subject {
  /** Writes on host `at` and waits for a majority to acknowledge. */
  write(at: number, name: string, content: Buffer): Promise<Written>;
  /**
   * @returns the latency in ms.
   * @throws if the content differs from what was written.
   */
  read(written: Written): Promise<number>;
  /** Sets the consistency of later reads. */
  readFrom(source: Source): Promise<void>;
  /**
   * Makes later writes store large content on only a majority of hosts, if the cluster supports
   * that.
   */
  spread(): Promise<void>;
  /** The ports used for traffic between hosts. */
  readonly ports: readonly number[];
  /** One process per host. */
  readonly pids: readonly number[];
  stop(): Promise<void>;
}
