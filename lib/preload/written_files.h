// Tells the process's own node where the process writes ordinary files, so that the node can name the directories that
// it does not replicate. One file of a directory is told every few seconds. Nothing waits for the node, and nothing
// fails.
//
// The state exists once in a process. Thread rule: any thread, also after fork().
#pragma once

namespace litefs {

// Before main(). Without kReportWritesVariable (protocol.h), nothing is told.
void begin_reporting_writes();
// The process has just opened `path` for writing, or has renamed a file to it.
void report_write(const char* path);

}  // namespace litefs
