// Asks the node that serves a file (protocol.h). Thread rule: any thread, also after fork().
#pragma once

#include <atomic>

#include "preload/protocol.h"

namespace litefs {

// `suffix`: what follows the database's name in the name of the file that `fd` has open. Waits for as long as the node
// takes. A node that is not there, or hangs up, has refused. If the process itself is the cause, as after a chroot(),
// that is explained. `gives_up`: if it becomes true, the node is not asked again.
CommitAnswer ask_node(int fd, const char* suffix, const CommitRequest& request,
                      const std::atomic<bool>* gives_up = nullptr);
// Waits until the node has finished the close of this database, but not for a node that is away or stalled.
void tell_node_of_close(int fd);
// Tells the node that its WAL_WRITE in this wal-index is in a writer's way. True: the lock is worth another try.
bool tell_node_of_writer(int fd);
// Whether the node says that it has logged a commit to this database which SQLite has not published.
bool has_unsettled_commit(int fd);
// Waits while the node gets the lease for a read. Answers until when the file's reads need not ask again.
int64_t ask_before_read(int fd);
// Waits while a node that gets the lease for writes does so for the removal of this database.
void tell_node_of_removal(int fd);
// Tells the node that a connection has not got this database alone, but only once in a process.
void tell_node_of_refusal(int fd);
// What a node does about its lock on a database. One that cannot say keeps it.
enum class NodeLock { kNone, kLent, kKept };
// `question`: kMayLeaveWal or kMayLockOut.
NodeLock ask_about_lock(int fd, const CommitRequest& question);
// Sends kOtherFile to this socket, if that needs no wait.
void tell_node_of_write(const char* socket_path, const char* path);
// Says on standard error why the commits to this file fail. The node never hears of them, so its log cannot. Only the
// first call in a process does anything.
void explain_refusal(int fd, const char* reason);

}  // namespace litefs
