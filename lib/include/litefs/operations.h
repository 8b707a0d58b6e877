/** @file operations.h
 * @brief liblitefs: what the commands of `litefs` do, as C functions.
 *
 * It is C89 and C++. The caveats and conventions of litefs.h hold here too, and these:
 *
 * - Each function works in the process that runs the node, and in any other that has opened the same data directory.
 * - Each blocks until it is done. Its last argument limits and cancels it (litefs_control), and may be NULL.
 *   The litefs_cancel that the thread uses cancels it too.
 * - Threads: any, and several at once. The node must not be closed meanwhile.
 * - Each may answer LITEFS_TIMED_OUT, LITEFS_CANCELLED, LITEFS_INVALID (an argument is wrong or NULL),
 *   LITEFS_NO_MEMORY and LITEFS_FORKED. A change that is cut short is wholly made, or not at all.
 * - Results go to a callback, one at a time and before the function returns. What the callback gets lives until it
 *   returns, and has no NULL text. The callback of a list returns 0 to go on, and anything else to end the list, which
 *   is no error. It runs on the calling thread, unless the function says otherwise. It may call any function but
 *   litefs_close.
 * - The functions that write a database need the VFS to be registered for the node (else LITEFS_UNSUPPORTED), and wait
 *   for the write lock and the durability level.
 *   So the calling thread must not have a transaction open on that database.
 * - The functions that read or write rows need a SQLite that supports threads (else LITEFS_UNSUPPORTED).
 * - Copies of a database that are needed on the way lie in $TMPDIR.
 * - Messages are those of the commands, so they may name a flag: -force is the member `force`.
 */
#ifndef LITEFS_OPERATIONS_H
#define LITEFS_OPERATIONS_H

#include <litefs/litefs.h>

#ifdef __cplusplus
extern "C" {
#endif

/** @brief Is told how far an operation is, several times a second, also while it only waits.
 *
 * @param step  for people, such as "restoring app.db"; empty if there is nothing to count.
 * @param total_bytes  0: not known.
 * @return 0 to go on. Anything else ends the operation with LITEFS_CANCELLED.
 */
typedef int (*litefs_progress_function)(void* context, const char* step, litefs_uint64 done_bytes,
                                        litefs_uint64 total_bytes);

/** @brief Takes a sentence about something that does not make the operation fail. */
typedef void (*litefs_warning_function)(void* context, const char* warning);

/** @brief How long an operation may take, and who watches it.
 *
 * Begin with LITEFS_CONTROL_INIT. A member that is 0 has its default. Both functions run on the calling thread.
 */
typedef struct litefs_control {
  unsigned size; /**< sizeof(litefs_control) */
  /** For the whole operation. Default: it takes as long as it gets on. */
  unsigned timeout_ms;
  /** For each wait in it: for the node, for a database's lock, for an upload. Default 30 seconds. */
  unsigned wait_ms;
  litefs_progress_function progress;
  /** Default: warnings go to the node's log. */
  litefs_warning_function warning;
  void* context; /**< for both */
} litefs_control;

#define LITEFS_CONTROL_INIT \
  { (unsigned)sizeof(litefs_control), 0, 0, 0, 0, 0 }

/** @name The node. */
/**@{*/

/** @brief The node's state. Its databases and replicas have lists of their own in litefs.h. */
typedef struct litefs_status {
  unsigned size; /**< of what the library filled in */
  int role;      /**< LITEFS_ROLE_… */
  const char* host_name;
  litefs_uint64 node_id;
  litefs_uint64 cluster_id; /**< 0: it has none yet */
  litefs_uint64 epoch;
  const char* primary_url;     /**< empty on the primary, and where it is not known */
  const char* durability;      /**< the level, such as "async" or "quorum" */
  const char* const* problems; /**< a sentence for each thing that needs an operator now */
  unsigned problem_count;
  const char* json; /**< all of it and more, as GET /status answers */
} litefs_status;

typedef void (*litefs_status_function)(void* context, const litefs_status* status);

/** @brief As `litefs status`. */
LITEFS_API int litefs_get_status(litefs_node* node, litefs_status_function take, void* context,
                                 const litefs_control* control);

/** @brief The node's metrics in Prometheus's text format (docs/reference/metrics.md).
 *
 * @param[out] text  to be freed with litefs_free.
 */
LITEFS_API int litefs_metrics(litefs_node* node, char** text, const litefs_control* control);

/** @brief One sample of a metric. */
typedef struct litefs_metric {
  unsigned size; /**< of what the library filled in */
  const char* name;
  const char* labels; /**< as in the text format, without the braces; empty: it has none */
  double value;
} litefs_metric;

typedef int (*litefs_metric_function)(void* context, const litefs_metric* metric);

/** @brief The same, sample by sample. */
LITEFS_API int litefs_list_metrics(litefs_node* node, litefs_metric_function each, void* context,
                                   const litefs_control* control);

/** @brief A mark for litefs_sync, to be taken before the commits that are to be confirmed.
 *
 * @param[out] mark  to be freed with litefs_free.
 */
LITEFS_API int litefs_sync_mark(litefs_node* node, char** mark, const litefs_control* control);

/** @brief Waits until all commits so far have reached the durability level, as `litefs sync`.
 *
 * With the level `async` it waits for nothing. Without a timeout_ms it waits for durability.timeout.
 *
 * @param mark  of litefs_sync_mark. NULL: commits that a failover has set aside before this call are not noticed.
 * Errors: LITEFS_DIVERGED: the node has set commits aside since the mark; LITEFS_READONLY: it is not the primary;
 * LITEFS_TIMED_OUT, LITEFS_BUSY: the commits may last or not.
 */
LITEFS_API int litefs_sync(litefs_node* node, const char* mark, const litefs_control* control);

/** @brief What a check has found in one database. */
typedef struct litefs_verified {
  unsigned size; /**< of what the library filled in */
  const char* database;
  int is_ok;
  litefs_position position; /**< that was checked; its epoch may be 0 */
  litefs_uint64 checked_bytes;
  const char* detail; /**< what is wrong, or else what is worth knowing; may be empty */
} litefs_verified;

typedef int (*litefs_verified_function)(void* context, const litefs_verified* verified);

/** @brief Checks this node's pages against their checksums, as `litefs verify`. The node repairs what it finds.
 *
 * @param database  NULL: all.
 * @param each  may be NULL.
 * Errors: LITEFS_CORRUPT: a database is damaged or could not be checked, and `each` was told; LITEFS_NOT_FOUND.
 */
LITEFS_API int litefs_verify(litefs_node* node, const char* database, litefs_verified_function each, void* context,
                             const litefs_control* control);

/**@}*/
/** @name The members of a cluster (docs/operate/cluster.md). */
/**@{*/

typedef struct litefs_member {
  unsigned size; /**< of what the library filled in */
  const char* host_name;
  const char* url;
  litefs_uint64 node_id;
  int is_voter;
  int is_in_sync;
} litefs_member;

typedef int (*litefs_member_function)(void* context, const litefs_member* member);

/** @brief As `litefs cluster list`. A static lease has no members. */
LITEFS_API int litefs_list_members(litefs_node* node, litefs_member_function each, void* context,
                                   const litefs_control* control);

#define LITEFS_MEMBERS_INIT 1   /**< this node becomes the only voter of a new cluster */
#define LITEFS_MEMBERS_JOIN 2   /**< this node joins the cluster `cluster_id`, in which `member` is a URL */
#define LITEFS_MEMBERS_ADD 3    /**< the node at the URL `member` becomes a member */
#define LITEFS_MEMBERS_REMOVE 4 /**< `member`, a host name, URL or id, is no member any more */
/** This node becomes the only voter of its cluster. It may lose commits, and the other voters must stay stopped. */
#define LITEFS_MEMBERS_RECOVER 5

typedef struct litefs_members_request {
  unsigned size; /**< sizeof(litefs_members_request) */
  int action;    /**< LITEFS_MEMBERS_… */
  const char* member;
  litefs_uint64 cluster_id;
  int is_non_voter; /**< for a join or an addition */
} litefs_members_request;

#define LITEFS_MEMBERS_REQUEST_INIT \
  { (unsigned)sizeof(litefs_members_request), 0, 0, 0, 0 }

/** @brief Changes the members, as `litefs cluster`, and waits until the change counts.
 *
 * Errors: LITEFS_UNSUPPORTED: the lease has no such change; LITEFS_NOT_FOUND, LITEFS_BUSY, LITEFS_READONLY,
 * LITEFS_UNAVAILABLE. After LITEFS_TIMED_OUT and LITEFS_CANCELLED the node may still make the change.
 */
LITEFS_API int litefs_change_members(litefs_node* node, const litefs_members_request* request,
                                     const litefs_control* control);

/**@}*/
/** @name The past, which is read from the backup. Without one these answer LITEFS_UNSUPPORTED. */
/**@{*/

/** @brief A state of a database: the one after a transaction, or the one at a time. Give one of the two, or none. */
typedef struct litefs_moment {
  litefs_uint64 txid;
  litefs_uint64 checksum; /**< with txid, if a failover has given that two meanings; 0: the later one */
  litefs_int64 time_ms;   /**< milliseconds since 1970 */
} litefs_moment;

/** @brief Transactions of one database. */
typedef struct litefs_range {
  unsigned size; /**< sizeof(litefs_range) */
  const char* database;
  litefs_moment since;       /**< the state before the first; default: the oldest in the backup */
  litefs_moment until;       /**< the state after the last; default: the newest, which a primary uploads first */
  const char* const* tables; /**< ends with NULL; default: all */
} litefs_range;

#define LITEFS_RANGE_INIT \
  { (unsigned)sizeof(litefs_range), 0, {0, 0, 0}, {0, 0, 0}, 0 }

/** @brief How many rows of a table have changed. It does not grow, as it comes in arrays. */
typedef struct litefs_table_counts {
  const char* table;
  litefs_uint64 inserted;
  litefs_uint64 updated;
  litefs_uint64 deleted;
  const char* schema; /**< "created", "dropped", "altered", or empty */
  int is_unreadable;  /**< this SQLite cannot parse its definition, so the numbers are unknown */
} litefs_table_counts;

typedef struct litefs_past_transaction {
  unsigned size; /**< of what the library filled in */
  litefs_position position;
  litefs_int64 time_ms;
  int is_gap; /**< it also stands for transactions before it, which the backup lacks */
  const litefs_table_counts* tables;
  unsigned table_count;
} litefs_past_transaction;

typedef int (*litefs_past_transaction_function)(void* context, const litefs_past_transaction* transaction);

/** @brief Lists transactions, oldest first, as `litefs history`. With `tables`, only those that have changed one.
 *
 * @param each  runs on a thread of the library.
 * Errors: LITEFS_NOT_FOUND: the backup has no such database; LITEFS_INVALID: it does not have the range or a table;
 * LITEFS_CORRUPT, LITEFS_UNAVAILABLE.
 */
LITEFS_API int litefs_history(litefs_node* node, const litefs_range* range, litefs_past_transaction_function each,
                              void* context, const litefs_control* control);

/** @brief A value in a row. It does not grow, as it comes in arrays. */
typedef struct litefs_cell {
  int type; /**< SQLITE_INTEGER, SQLITE_FLOAT, SQLITE_TEXT, SQLITE_BLOB or SQLITE_NULL */
  litefs_int64 integer;
  double real;
  const char* bytes; /**< of a text or a blob; a zero byte follows them */
  litefs_uint64 size_bytes;
} litefs_cell;

/** @brief A row that differs between two states. */
typedef struct litefs_difference {
  unsigned size; /**< of what the library filled in */
  const char* table;
  litefs_int64 rowid; /**< 0 in a table without one */
  unsigned column_count;
  const char* const* columns; /**< their names */
  const litefs_cell* before;  /**< NULL: the row was inserted */
  const litefs_cell* after;   /**< NULL: it was deleted */
} litefs_difference;

typedef int (*litefs_difference_function)(void* context, const litefs_difference* difference);

/** @brief Lists the rows in which `since` and `until` differ, as `litefs diff`.
 *
 * The rows of a dropped table come as deletions. Those of a renamed or redefined one are deleted, and inserted.
 *
 * @param each  runs on a thread of the library.
 * Errors: as litefs_history; LITEFS_UNSUPPORTED: this SQLite cannot parse a table's definition.
 */
LITEFS_API int litefs_diff(litefs_node* node, const litefs_range* range, litefs_difference_function each, void* context,
                           const litefs_control* control);

/** @brief The same as one SQL transaction, which turns the first state into the second.
 *
 * @param[out] sql  to be freed with litefs_free.
 */
LITEFS_API int litefs_diff_sql(litefs_node* node, const litefs_range* range, char** sql, const litefs_control* control);

typedef struct litefs_undo_request {
  unsigned size; /**< sizeof(litefs_undo_request) */
  const char* database;
  litefs_uint64 first_txid;
  litefs_uint64 last_txid;     /**< default: first_txid */
  litefs_uint64 last_checksum; /**< as in litefs_moment */
  const char* const* tables;   /**< ends with NULL; default: all */
  int is_trial;                /**< only tells what would happen, on any node */
  int skips_conflicts;         /**< leaves the rows that later transactions have written, and undoes the rest */
} litefs_undo_request;

#define LITEFS_UNDO_REQUEST_INIT \
  { (unsigned)sizeof(litefs_undo_request), 0, 0, 0, 0, 0, 0, 0 }

/** @brief What an undo does to a table. It does not grow, as it comes in arrays. */
typedef struct litefs_undone_table {
  const char* table;
  int is_created;         /**< it had been dropped */
  litefs_uint64 restored; /**< rows that had been deleted */
  litefs_uint64 reverted; /**< updated */
  litefs_uint64 removed;  /**< inserted */
} litefs_undone_table;

/** @brief A row that cannot be undone. It does not grow, as it comes in arrays. */
typedef struct litefs_conflict {
  const char* table;
  const char* key; /**< the values of its primary key, or its rowid; empty: it is about no single row */
  const char* why;
} litefs_conflict;

typedef struct litefs_undone {
  unsigned size;      /**< of what the library filled in */
  litefs_uint64 txid; /**< of the undo; 0: nothing was committed */
  const litefs_undone_table* tables;
  unsigned table_count;
  const litefs_conflict* conflicts; /**< the first 100,000 */
  unsigned conflict_count;
  litefs_uint64 all_conflicts;
  litefs_uint64 already_undone; /**< rows that had their old values again */
} litefs_undone;

typedef void (*litefs_undone_function)(void* context, const litefs_undone* undone);

/** @brief Reverses transactions in one new transaction, and keeps all later writes, as `litefs undo -apply`.
 *
 * The commit waits for the durability level. Repeating an undo is safe.
 *
 * @param take  may be NULL.
 * Errors: LITEFS_DIVERGED: conflicts are in the way, so nothing was changed, and `take` was told of them;
 * LITEFS_READONLY: this node is not the primary; LITEFS_BUSY: the write lock is held; LITEFS_UNSUPPORTED: a schema has
 * changed; and those of litefs_history.
 */
LITEFS_API int litefs_undo(litefs_node* node, const litefs_undo_request* request, litefs_undone_function take,
                           void* context, const litefs_control* control);

/** @brief A script that reverses the transactions and skips conflicts, as `litefs undo -sql`. It changes nothing.
 *
 * @param[out] sql  to be freed with litefs_free.
 * Errors: LITEFS_DIVERGED: a conflict cannot be skipped; and those of litefs_undo.
 */
LITEFS_API int litefs_undo_sql(litefs_node* node, const litefs_undo_request* request, char** sql,
                               const litefs_control* control);

typedef struct litefs_restore_request {
  unsigned size;        /**< sizeof(litefs_restore_request) */
  const char* database; /**< NULL: all, for which `at` has no txid */
  litefs_moment at;     /**< default: the newest state in the store */
  /** litefs_restore goes on although it could not be undone. litefs_restore_to replaces a file. */
  int force;
  const char* from_url; /**< another store than the node's, with the credentials of the environment */
  const char* key_file; /**< the keys of that store, if it is encrypted */
} litefs_restore_request;

#define LITEFS_RESTORE_REQUEST_INIT \
  { (unsigned)sizeof(litefs_restore_request), 0, {0, 0, 0}, 0, 0, 0 }

typedef struct litefs_restored {
  unsigned size; /**< of what the library filled in */
  const char* database;
  int result;               /**< LITEFS_OK, or why this database is not restored; the members after detail are 0 then */
  const char* detail;       /**< the error; or a warning that the backup may lack transactions before that time */
  litefs_position position; /**< of the state in the backup */
  litefs_int64 time_ms;     /**< of its last transaction */
  litefs_uint64 size_bytes;
  const char* file;             /**< that litefs_restore_to has written; else empty */
  int is_unchanged;             /**< the cluster had this state already */
  litefs_position new_position; /**< in the cluster, with epoch 0 */
  litefs_moment undo;           /**< a restore to this moment takes this one back; all 0: there is none */
} litefs_restored;

typedef int (*litefs_restored_function)(void* context, const litefs_restored* restored);

/** @brief Makes a past state the content of a database of the running cluster, as `litefs restore -into-cluster`.
 *
 * The present state is uploaded first. Each database changes in one transaction, and connections stay open. Databases
 * that did not exist at that moment stay as they are.
 *
 * @param each  may be NULL. If one of several databases fails, the others are restored, and the result is its error.
 * Errors: LITEFS_READONLY: this node is not the primary; LITEFS_NOT_FOUND: the database did not exist then;
 * LITEFS_INVALID: the backup does not reach the moment; LITEFS_BUSY, LITEFS_CORRUPT, LITEFS_NO_SPACE,
 * LITEFS_UNAVAILABLE.
 */
LITEFS_API int litefs_restore(litefs_node* node, const litefs_restore_request* request, litefs_restored_function each,
                              void* context, const litefs_control* control);

/** @brief Writes a past state to a file, as `litefs restore`, on any node.
 *
 * It reads only the store, so call litefs_backup_sync first for the last commits.
 *
 * @param path  the file; for all databases, a directory. It must lie outside of any node's databases.
 * Errors: LITEFS_EXISTS; and as litefs_restore.
 */
LITEFS_API int litefs_restore_to(litefs_node* node, const litefs_restore_request* request, const char* path,
                                 litefs_restored_function each, void* context, const litefs_control* control);

/** @brief Transactions of a database, each of which can be restored. */
typedef struct litefs_span {
  unsigned size; /**< of what the library filled in */
  const char* database;
  litefs_position first;
  litefs_position last;
  litefs_int64 first_ms;
  litefs_int64 last_ms;
  int ends_deleted; /**< `last` is the deletion of the database */
} litefs_span;

typedef int (*litefs_span_function)(void* context, const litefs_span* span);

/** @brief Lists what the backup has, by database and oldest first, as `litefs backup list`.
 *
 * Errors: LITEFS_CORRUPT: what comes after the listed spans cannot be read; LITEFS_NOT_FOUND: the store is empty.
 */
LITEFS_API int litefs_list_backup(litefs_node* node, litefs_span_function each, void* context,
                                  const litefs_control* control);

/** @brief Restores the newest states without writing them, and compares them with the node's, as `litefs backup
 * verify`.
 *
 * @param database  NULL: all.
 * @param reads_all  not 0: it also reads all that earlier moments need.
 * @param each  may be NULL.
 * Errors: LITEFS_CORRUPT: the backup is damaged, or lacks a database. The message has the first fault, and each
 * damaged object is a warning. LITEFS_NOT_FOUND, LITEFS_UNAVAILABLE.
 */
LITEFS_API int litefs_verify_backup(litefs_node* node, const char* database, int reads_all,
                                    litefs_verified_function each, void* context, const litefs_control* control);

/**@}*/
/** @name Databases in and out. */
/**@{*/

/** @brief A database that has come in or gone out. */
typedef struct litefs_transferred {
  unsigned size; /**< of what the library filled in */
  const char* database;
  litefs_uint64 size_bytes;
  litefs_position position; /**< with epoch 0 */
} litefs_transferred;

typedef void (*litefs_transferred_function)(void* context, const litefs_transferred* transferred);

typedef struct litefs_import_request {
  unsigned size; /**< sizeof(litefs_import_request) */
  const char* database;
  const char* file;  /**< outside of DATA/db. LITEFS_BUSY if this process has it open */
  int keeps_present; /**< the replaced state is kept until it is removed, and not just for a while */
} litefs_import_request;

#define LITEFS_IMPORT_REQUEST_INIT \
  { (unsigned)sizeof(litefs_import_request), 0, 0, 0 }

/** @brief Checks a SQLite file, and makes it the content of a database in one transaction, as `litefs import`.
 *
 * @param take  may be NULL.
 * Errors: LITEFS_READONLY: this node is not the primary; LITEFS_NOT_FOUND: there is no such file; LITEFS_INVALID: it
 * is no database; LITEFS_CORRUPT; LITEFS_BUSY: the write lock is held, or another import runs; LITEFS_NO_SPACE.
 */
LITEFS_API int litefs_import(litefs_node* node, const litefs_import_request* request, litefs_transferred_function take,
                             void* context, const litefs_control* control);

typedef struct litefs_export_request {
  unsigned size; /**< sizeof(litefs_export_request) */
  const char* database;
  const char* file;
  int force; /**< replaces the file */
} litefs_export_request;

#define LITEFS_EXPORT_REQUEST_INIT \
  { (unsigned)sizeof(litefs_export_request), 0, 0, 0 }

/** @brief Copies a database, as of one position, to a SQLite file, as `litefs export`. Writers go on meanwhile.
 *
 * @param take  may be NULL.
 * Errors: LITEFS_NOT_FOUND: there is no such database or directory; LITEFS_EXISTS, LITEFS_NO_SPACE,
 * LITEFS_UNAVAILABLE.
 */
LITEFS_API int litefs_export(litefs_node* node, const litefs_export_request* request, litefs_transferred_function take,
                             void* context, const litefs_control* control);

/** @brief Deletes a database on all nodes, as `litefs delete`. Unlike litefs_delete, it waits for the durability level.
 *
 * @param force  also if the node has no room to keep the last state for litefs_undelete.
 * Errors: as litefs_delete; LITEFS_NO_SPACE.
 */
LITEFS_API int litefs_delete_confirmed(litefs_node* node, const char* database, int force,
                                       const litefs_control* control);

typedef struct litefs_undelete_request {
  unsigned size;        /**< sizeof(litefs_undelete_request) */
  const char* database; /**< NULL: all that are deleted */
  const char* state_id; /**< of a kept copy; default: the newest */
  int force;            /**< with `database`: one that has the name now is deleted first */
} litefs_undelete_request;

#define LITEFS_UNDELETE_REQUEST_INIT \
  { (unsigned)sizeof(litefs_undelete_request), 0, 0, 0 }

/** @brief Brings back what litefs_delete has deleted, as `litefs undelete`.
 *
 * @param each  may be NULL. It is told of each database that is back, even if another has failed.
 * Errors: LITEFS_NOT_FOUND: this node keeps no such state; LITEFS_EXISTS; and as litefs_import.
 */
LITEFS_API int litefs_undelete(litefs_node* node, const litefs_undelete_request* request,
                               litefs_transferred_function each, void* context, const litefs_control* control);

/**@}*/
/** @name Kept copies (docs/operate/databases.md). */
/**@{*/

typedef struct litefs_kept {
  unsigned size; /**< of what the library filled in */
  const char* id;
  const char* kind; /**< "lost", "deleted", "replaced", "rejected", "salvaged" or "files" */
  const char* name; /**< of the database, or of the first file */
  litefs_int64 kept_ms;
  litefs_uint64 size_bytes;
  const char* why;
  const char* state_id; /**< TXID-CHECKSUM, or empty */
  int expires;          /**< the node removes it after data.deleted-retention */
} litefs_kept;

typedef int (*litefs_kept_function)(void* context, const litefs_kept* kept);

/** @brief Lists this node's kept copies, oldest first, as `litefs kept list`. */
LITEFS_API int litefs_list_kept(litefs_node* node, litefs_kept_function each, void* context,
                                const litefs_control* control);

/** @brief Writes a kept database to a new file, which only this user can read.
 *
 * Errors: LITEFS_NOT_FOUND, LITEFS_EXISTS, LITEFS_CORRUPT, LITEFS_NO_SPACE; LITEFS_INVALID: the copy is no database.
 */
LITEFS_API int litefs_export_kept(litefs_node* node, const char* id, const char* file, const litefs_control* control);

/** @brief Makes a kept database the cluster's present state. The copy stays, and the state before is kept too.
 *
 * A replica sends the copy to its primary.
 *
 * @param database  that is made or replaced; NULL: the copy's.
 * @param take  may be NULL.
 * Errors: as litefs_export_kept and litefs_import.
 */
LITEFS_API int litefs_restore_kept(litefs_node* node, const char* id, const char* database,
                                   litefs_transferred_function take, void* context, const litefs_control* control);

/** @brief Removes kept copies for good: all of them, or none.
 *
 * @param ids  ends with NULL.
 * Errors: LITEFS_NOT_FOUND; LITEFS_BUSY: a lost state that is to stay needs one of them.
 */
LITEFS_API int litefs_remove_kept(litefs_node* node, const char* const* ids, const litefs_control* control);

/**@}*/

#ifdef __cplusplus
}
#endif

#endif /* LITEFS_OPERATIONS_H */
