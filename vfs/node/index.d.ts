import type { DatabaseSync } from 'node:sqlite';
import type { ConnectOptions } from './common';

export * from './common';

/**
 * Opens the node's database `name`, which is data.dir/db/NAME, and creates it on the primary if it is missing.
 * Options other than `config` and `at` go to DatabaseSync.
 */
export function connect(
  name: string,
  options?: ConnectOptions & NonNullable<ConstructorParameters<typeof DatabaseSync>[1]>,
): DatabaseSync;
