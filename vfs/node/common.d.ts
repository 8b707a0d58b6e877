// What is the same for both drivers. The node starts at the first call, and runs until the process ends.

export * from './operations';

export type Role = 'primary' | 'replica' | 'starting';

/** A configuration file, or an object with the keys of one: `{ data: { dir: 'data' }, 'http.addr': ':20202' }`. */
export type Config = string | Readonly<Record<string, unknown>>;

export interface UriOptions {
  /** Opens an earlier state from the backup, read-only: a Date, or text such as '10m ago'. */
  at?: string | Date | undefined;
}

export interface ConnectOptions extends UriOptions {
  /** The node's configuration, as for start(). */
  config?: Config | undefined;
}

/**
 * Starts the node of a configuration, by default the file of LITEFS_CONFIG. Does nothing if that node runs.
 * A process has one node, so another configuration is an error. Processes with the same one share the node.
 */
export function start(config?: Config): void;

/** The URI of a database, for ATTACH or for a library that opens its own connections. It starts no node. */
export function uri(name: string, options?: UriOptions): string;

/** What the node is now. */
export function role(): Role;

/** The primary's host name. Null on the primary, or if it is unknown. */
export function primary(): string | null;

/** The milliseconds by which this node is behind the primary. Null if that is unknown. */
export function lag(): number | null;

/** The position of a database after its last commit, as TXID/CHECKSUM. */
export function position(name: string): string;

/** Resolves to true once a database has reached a position or a TXID, and to false after `timeoutMs` (5,000). */
export function wait(
  name: string,
  position: string | number | bigint,
  timeoutMs?: number,
  options?: { signal?: AbortSignal | undefined },
): Promise<boolean>;

/**
 * Blocks the thread until the backup has all commits of a database. Throws after `timeoutMs` (60,000), and on a
 * replica. waitForBackup() does not block.
 */
export function backupSync(name: string, timeoutMs?: number): void;

/** Why the node last refused something in this thread, since its last connect() or start(). */
export function message(): string | null;
