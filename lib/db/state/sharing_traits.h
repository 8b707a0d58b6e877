// The properties in which the front ends differ. The parts that serve all front ends decide by these, and never by
// `front_end`. Steps that differ as a whole are in db/lifecycle/file_sharing.h. Thread rule: plain values.
#pragma once

namespace litefs {

struct SharingTraits {
  enum FrontEnd { kMount, kVfs, kPlain } front_end = kVfs;
  bool uses_real_files = front_end != kMount;        // applications open and lock the files in DATA/db themselves
  bool tells_of_wal_close = front_end == kMount;     // the node hears when the last application closes a -wal
  bool finds_writes_past_wal = front_end == kMount;  // as db/capture/foreign_writes.cc describes
  bool may_be_bypassed = front_end == kVfs;          // a plain SQLite can write the files, of which nothing tells
  bool keeps_directory = front_end == kMount;        // it shows the DATA/db of its start, even if that is replaced
  bool writes_unasked = front_end == kPlain;         // applications make and write files without asking the node
  bool pins_wal = front_end == kPlain;               // a primary keeps WAL mode, and captures only with a WalPin
  bool finds_databases = front_end == kPlain;        // it keeps looking for databases, among ordinary files
  bool evicts = front_end != kVfs;                   // idle databases give back their descriptors
  bool keeps_locks = front_end == kPlain;            // an evicted database keeps the locks of its role
};

}  // namespace litefs
