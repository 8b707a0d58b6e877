/** @file watch.h
 * @brief liblitefs: following rows, the primary and problems, as C functions.
 *
 * It is C89 and C++. The conventions of operations.h hold here too.
 */
#ifndef LITEFS_WATCH_H
#define LITEFS_WATCH_H

#include <litefs/operations.h>

#ifdef __cplusplus
extern "C" {
#endif

/** @brief Waits until this node has all that the primary had committed to a database before this call.
 *
 * A replica asks the primary's port, which takes a connection and two round trips. It proves itself with the secret,
 * or with its credential.
 *
 * @param[out] position  that has been reached, with epoch 0; may be NULL.
 * Errors: LITEFS_NOT_FOUND: the primary has no such database; LITEFS_TIMED_OUT: within wait_ms no primary has
 * answered, or its commits have not arrived; LITEFS_INVALID: the primary refuses the question.
 */
LITEFS_API int litefs_catch_up(litefs_node* node, const char* database, litefs_position* position,
                               const litefs_control* control);

/** @brief Which rows litefs_follow is to tell of. */
typedef struct litefs_follow_request {
  unsigned size;             /**< sizeof(litefs_follow_request) */
  const char* database;      /**< changes.databases must name it */
  const char* const* tables; /**< names or patterns, ending with NULL; default: all */
  litefs_position since;     /**< the last commit that the caller has, from any node; default: the present one */
  int allows_snapshot;       /**< all rows come first, unless the node can resume at `since` */
  int ends_at_present;       /**< it returns after what was committed before the call */
} litefs_follow_request;

#define LITEFS_FOLLOW_REQUEST_INIT \
  { (unsigned)sizeof(litefs_follow_request), 0, 0, {0, 0, 0}, 0, 0 }

/** @name Kinds of events (docs/reference/changes.md). Skip a kind that you do not know. */
/**@{*/
#define LITEFS_EVENT_READY 1    /**< comes first, and once: no later commit can be missed */
#define LITEFS_EVENT_INSERT 2   /**< has `after` */
#define LITEFS_EVENT_UPDATE 3   /**< has `before` and `after` */
#define LITEFS_EVENT_DELETE 4   /**< has `before` */
#define LITEFS_EVENT_RESET 5    /**< the table is new or redefined, and all its rows follow */
#define LITEFS_EVENT_COLUMNS 6  /**< columns were appended; `after` has their values in the existing rows */
#define LITEFS_EVENT_DROP 7     /**< the table is gone */
#define LITEFS_EVENT_SNAPSHOT 8 /**< forget all tables; resets and inserts follow */
#define LITEFS_EVENT_COMMIT 9   /**< ends a transaction, even one that has changed none of the tables */
/**@}*/

/** The type of a cell whose text or blob has over 16 MiB. Only size_bytes is known, and `bytes` is empty. */
#define LITEFS_CELL_OMITTED 0

/** @brief One step of a transaction. */
typedef struct litefs_event {
  unsigned size; /**< of what the library filled in */
  int kind;      /**< LITEFS_EVENT_… */
  const char* table;
  litefs_int64 rowid; /**< 0 in a table without one */
  unsigned column_count;
  const char* const* columns; /**< their names */
  const litefs_cell* before;  /**< may be NULL */
  const litefs_cell* after;   /**< may be NULL */
  const char* sql;            /**< the table's definition, for a reset and for columns */
  litefs_position position;   /**< of a commit, with epoch 0; give it as `since` to resume */
  litefs_int64 time_ms;       /**< of a commit */
  int is_gap;                 /**< the commit ends the net effect of several transactions, or of losing some */
  int is_failover; /**< a new primary's commit: any other that you have got with this TXID or above is lost */
} litefs_event;

typedef int (*litefs_event_function)(void* context, const litefs_event* event);

/** @brief Tells of changed rows until `each` ends it, or it is cancelled, as `litefs changes`.
 *
 * Only whole transactions come, each once. It goes on through failovers, and waits for a database that does not exist
 * yet. wait_ms limits how long the node may fail to answer. A primary tells only of confirmed commits; a replica can
 * tell of one that a failover then takes back by a gap.
 *
 * Errors: LITEFS_NOT_FOUND: changes.databases does not name the database; LITEFS_DIVERGED: the node cannot resume at
 * `since`, or has lost its place, and no snapshot is allowed; LITEFS_INVALID: the feed has stopped, or cannot read a
 * table.
 */
LITEFS_API int litefs_follow(litefs_node* node, const litefs_follow_request* request, litefs_event_function each,
                             void* context, const litefs_control* control);

/** @brief A warning or an outage on the cluster's timeline (docs/operate/incidents.md). */
typedef struct litefs_incident {
  unsigned size;         /**< of what the library filled in */
  litefs_uint64 id;      /**< the same on all nodes, and after it has ended */
  const char* kind;      /**< such as "store", "disk" or "node-away" */
  const char* host_name; /**< of the node that has noticed it */
  const char* what;
  const char* remedy;   /**< empty: there is nothing to do */
  litefs_int64 time_ms; /**< of its beginning */
  int is_outage;        /**< clients are not served */
  int lasts;            /**< it is a problem now */
} litefs_incident;

typedef int (*litefs_incident_function)(void* context, const litefs_incident* incident);

/** @brief Lists the incidents that this node knows of, oldest first, as `litefs status -timeline`. */
LITEFS_API int litefs_list_incidents(litefs_node* node, litefs_incident_function each, void* context,
                                     const litefs_control* control);

#ifdef __cplusplus
}
#endif

#endif /* LITEFS_WATCH_H */
