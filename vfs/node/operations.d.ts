// What the commands of `litefs` do. Each operation runs on a thread of its own, and keeps the process alive meanwhile.
// One that writes a database waits for its write lock, so end your own transaction first.

import type { Role } from './common';

export type ErrorCode = 'io' | 'corrupt' | 'not_found' | 'exists' | 'invalid' | 'busy' | 'no_space' | 'read_only' |
  'unsupported' | 'unavailable' | 'diverged' | 'timed_out' | 'cancelled' | 'no_memory' | 'forked' | 'internal';

/** What a failed operation rejects with. Decide by `code`, and show the message. */
export class LitefsError extends Error {
  constructor(code: ErrorCode, message: string);
  readonly code: ErrorCode;
}

/** Limits an operation. A change that is cut short is wholly made, or not at all. */
export interface Wait {
  /** In milliseconds. Without it, work may take any time, but each wait for a node or a lock ends after 30 seconds. */
  timeout?: number | undefined;
  /** The promise rejects with its reason once the operation has ended, unless that was done all the same. */
  signal?: AbortSignal | undefined;
}

/** A state of a database, as TXID/CHECKSUM. */
export type Position = string;

/** A position, a TXID, a Date, or text such as '10m ago'. A number is never a time. */
export type Moment = Position | number | bigint | Date;

/** Transactions in the backup. */
export interface Range extends Wait {
  /** The state before the first; by default the oldest. */
  since?: Moment | undefined;
  /** The state after the last; by default the newest. */
  until?: Moment | undefined;
  tables?: readonly string[] | undefined;
}

export interface UndoOptions extends Wait {
  /** Undoes all transactions from this one to `last`. */
  first?: Position | number | bigint | undefined;
  tables?: readonly string[] | undefined;
  /** Only tells what would happen, with any conflicts. */
  trial?: boolean | undefined;
  /** Leaves the rows that were written again, and undoes the rest. */
  skipConflicts?: boolean | undefined;
}

/** `timeout` is only for the start of a subscription. After an abort its iteration throws the signal's reason. */
export interface SubscribeOptions extends Wait {
  /** Names or patterns. */
  tables?: readonly string[] | undefined;
  /** The last transaction that you have, from any node; by default the present one. */
  since?: Position | undefined;
  /** All rows come first, unless the node can resume at `since`. Without this, that failure is 'diverged'. */
  snapshot?: boolean | undefined;
  /** Adds the commits that change none of the tables, so that your `since` stays recent. */
  allCommits?: boolean | undefined;
}

export interface Status {
  role: Role;
  name: string;
  nodeId: string;
  clusterId: string | null;
  /** Counts primaries. */
  epoch: number;
  /** Null on the primary, or if it is unknown. */
  primaryUrl: string | null;
  durability: string;
  /** All of it and more, as GET /status answers. */
  details: Record<string, any>;
}

/** Something that an operator should know. */
export interface Problem {
  id: string;
  /** Such as 'backup' or 'lost-state'. */
  kind: string;
  /** The name of the node that has noticed it. */
  node: string;
  what: string;
  remedy: string | null;
  since: Date;
  /** Clients are not served. */
  isOutage: boolean;
}

export interface Metric {
  name: string;
  labels: Record<string, string>;
  value: number;
}

export interface DatabaseInfo {
  name: string;
  /** 'ready', 'opening', 'fenced', 'loading' or 'stopped'. */
  state: string;
  /** Why it is not ready. */
  detail: string | null;
  position: Position;
  sizeBytes: number;
}

/** A database that a check has found sound. */
export interface Verified {
  database: string;
  position: Position;
  checkedBytes: number;
}

/** States of a database that the backup can restore. */
export interface BackupSpan {
  database: string;
  first: Position;
  last: Position;
  firstTime: Date;
  lastTime: Date;
  endsDeleted: boolean;
}

export interface Member {
  name: string;
  url: string;
  nodeId: string | null;
  isVoter: boolean;
  isInSync: boolean;
}

/** Data that a node has put aside instead of destroying it. */
export interface KeptCopy {
  id: string;
  /** Such as 'lost', 'deleted' or 'replaced'. */
  kind: string;
  database: string;
  why: string;
  time: Date;
  sizeBytes: number;
  expires: boolean;
}

/** How many rows of a table a transaction has changed. */
export interface TableCounts {
  table: string;
  inserted: number;
  updated: number;
  deleted: number;
  schema: 'created' | 'dropped' | 'altered' | null;
  /** This SQLite cannot parse its definition, so the numbers are unknown. */
  isUnreadable: boolean;
}

export interface PastTransaction {
  position: Position;
  time: Date;
  /** It also stands for earlier transactions, which the backup lacks. */
  isGap: boolean;
  tables: TableCounts[];
}

/** Stands for a text or blob of over 16 MiB in a subscription. Read it from the database. */
export interface Omitted {
  sizeBytes: number;
}

/** An integer is a bigint only if a number cannot hold it exactly. A blob is a Buffer. */
export type Value = null | number | bigint | string | Uint8Array | Omitted;

/** What has happened to one row or table. */
export interface Change {
  /**
   * After 'table_reset' all rows of the table follow, so empty your copy. For 'columns_added', `after` has the new
   * columns with their values in the existing rows.
   */
  kind: 'inserted' | 'updated' | 'deleted' | 'table_reset' | 'columns_added' | 'table_dropped';
  table: string;
  /** 0 in a table WITHOUT ROWID. */
  rowid: number | bigint;
  before: Record<string, Value> | null;
  after: Record<string, Value> | null;
  /** The table's definition, after a reset or new columns. */
  sql: string | null;
}

/** A commit, with its changes. They do not have the order of the statements. */
export interface Transaction {
  /** Resume a subscription here. */
  position: Position;
  time: Date;
  /** It has all rows: forget those that you have. */
  isSnapshot: boolean;
  /** It is the net effect of several commits, or of losing some in a failover. */
  isGap: boolean;
  /** A new primary's commit: any other that you have got with this TXID or above is lost. */
  isFailover: boolean;
  changes: Change[];
}

/** Leaving a `for await` loop, or the scope of `await using`, closes it too. */
export interface Subscription extends AsyncIterableIterator<Transaction>, AsyncDisposable {
  /** Ends the iteration, also while it waits. */
  close(): void;
}

/** A row that cannot be undone. */
export interface Conflict {
  table: string;
  /** Empty if it is about no single row. */
  key: string;
  why: string;
}

export interface Undone {
  /** Of the undo; 0 if nothing was committed. */
  txid: number;
  /** Rows that had been deleted. */
  restored: number;
  /** Rows that had been updated. */
  reverted: number;
  /** Rows that had been inserted. */
  removed: number;
  conflicts: Conflict[];
}

/** The state that a restore has brought back. */
export interface Restored {
  /** That it had in the backup. */
  position: Position;
  /** Of its last commit. */
  time: Date;
  /** A restore to this moment takes the restore back. */
  wayBack: Position | Date | null;
  warning: string | null;
}

/** The node's state. */
export function status(wait?: Wait): Promise<Status>;

/** The problems that last now, on any node of the cluster. */
export function problems(wait?: Wait): Promise<Problem[]>;

/** The node's metrics, sample by sample. */
export function metrics(wait?: Wait): Promise<Metric[]>;

/** The node's metrics in Prometheus's text format. */
export function metricsText(wait?: Wait): Promise<string>;

/** The node's databases, by name. */
export function databases(): Promise<DatabaseInfo[]>;

/** HOST:PORT at which the node listens. */
export function address(): Promise<string>;

/** Waits until the node has a role, and has caught up if it is a replica. */
export function waitUntilReady(wait?: Wait): Promise<void>;

/** Waits until this node has all that the primary has committed so far. Use it before a read that must be current. */
export function catchUp(name: string, wait?: Wait): Promise<Position>;

/** Waits until all commits so far have reached the durability level. Only on the primary. */
export function sync(wait?: Wait): Promise<void>;

/** Checks this node's pages against their checksums. 'corrupt': some are damaged, and the node repairs them. */
export function verify(options?: Wait & { name?: string | undefined }): Promise<Verified[]>;

/** Makes this node the primary, by asking the present one for a handoff. Only in the process that runs the node. */
export function promote(wait?: Wait): Promise<void>;

/** Makes the node of that name the primary, or any that has caught up. Only in the process that runs the primary. */
export function handOff(options?: Wait & { successor?: string | undefined }): Promise<void>;

/** The nodes of an elected cluster. A static lease has none. */
export function members(wait?: Wait): Promise<Member[]>;

/** Adds the running node at HOST:PORT or a URL to a raft cluster, by default as a voter. */
export function addMember(address: string, options?: Wait & { voter?: boolean | undefined }): Promise<void>;

/** Removes a member by its name, URL or id. */
export function removeMember(member: string, wait?: Wait): Promise<void>;

/** Waits until the backup has all commits of a database. Only on the primary. */
export function waitForBackup(name: string, wait?: Wait): Promise<void>;

/** What the backup can restore. */
export function backupSpans(wait?: Wait): Promise<BackupSpan[]>;

/** Compares the backup's newest states with this node's. `readAll` also reads all that earlier moments need. */
export function verifyBackup(
  options?: Wait & { name?: string | undefined; readAll?: boolean | undefined },
): Promise<Verified[]>;

/** Transactions from the backup, oldest first. */
export function history(name: string, range?: Range): Promise<PastTransaction[]>;

/** The rows in which two states of the backup differ. */
export function diff(name: string, range?: Range): Promise<Change[]>;

/**
 * Reverses the transaction with the position or TXID `last`, and keeps all later writes.
 * 'diverged': later writes are in the way, and nothing has changed; a trial lists them.
 */
export function undo(name: string, last: Position | number | bigint, options?: UndoOptions): Promise<Undone>;

/** Puts a whole database back to an earlier state, on all nodes. Connections stay open. Only on the primary. */
export function restore(name: string, at: Moment, wait?: Wait): Promise<Restored>;

/** Writes a state of the backup to a new file, by default the newest that has been uploaded. */
export function restoreTo(name: string, file: string, options?: Wait & { at?: Moment | undefined }): Promise<Restored>;

/** Replaces a database by a SQLite file, and keeps a copy of its former content. */
export function importFrom(name: string, file: string, wait?: Wait): Promise<Position>;

/** Writes a database to a new SQLite file while writers go on. */
export function exportTo(name: string, file: string, wait?: Wait): Promise<Position>;

/** Deletes a database on all nodes. No connection may have it open. False if there is none. */
export function remove(name: string, options?: { /** Even if its last state cannot be kept. */ force?: boolean }): Promise<boolean>;

/** Brings a deleted database back. */
export function undelete(name: string, wait?: Wait): Promise<Position>;

/** What this node has put aside, oldest first. */
export function keptCopies(wait?: Wait): Promise<KeptCopy[]>;

/** Writes a kept copy to a new SQLite file. */
export function exportKept(id: string, file: string, wait?: Wait): Promise<void>;

/** Makes a kept copy the present state of its database, and keeps the state before. */
export function restoreKept(id: string, wait?: Wait): Promise<Position>;

/** Removes a kept copy for good. */
export function removeKept(id: string, wait?: Wait): Promise<void>;

/**
 * Follows the commits that change the chosen tables, on any node and through failovers. The key changes.databases must
 * name the database. It resolves when no later commit can be missed.
 */
export function subscribe(name: string, options?: SubscribeOptions): Promise<Subscription>;
