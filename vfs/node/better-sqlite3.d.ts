import type { Database, Options } from 'better-sqlite3';
import type { ConnectOptions } from './common';

export * from './common';

/**
 * Opens the node's database `name`, which is data.dir/db/NAME, and creates it on the primary if it is missing.
 * Options other than `config` and `at` go to better-sqlite3.
 */
export function connect(name: string, options?: ConnectOptions & Omit<Options, 'nativeBinding'>): Database;
