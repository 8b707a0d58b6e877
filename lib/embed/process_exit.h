// What happens to the nodes that are still open when their process calls exit(), or returns from main().
//
// They get a few seconds to send what has been committed to their replicas and to the backup. They are not stopped, as
// the program's own destructors may still use their connections, and then close them.
//
// Thread rule: any thread.
#pragma once

#include <chrono>
#include <functional>

namespace litefs {

class NodeAccess;

// From now until forget_at_exit(), which waits for an exit that is under way.
void flush_at_exit(NodeAccess& access);
void forget_at_exit(NodeAccess& access);

// For a handler of atexit(). `work` runs on a thread of its own, and is abandoned at the deadline that it is given. So
// nothing that it meets keeps the process from ending.
void run_before_exit(std::function<void(std::chrono::steady_clock::time_point until)> work);

}  // namespace litefs
