// The parts of one database, in the order in which they build on each other: none knows a later one. A start, a change
// of role and an eviction work on all of them. Thread rule: that of each part.
#pragma once

#include "db/apply/incoming_records.h"
#include "db/apply/proposals.h"
#include "db/apply/writer_loan.h"
#include "db/capture/capture_gate.h"
#include "db/capture/page_reader.h"
#include "db/capture/prepared_commit.h"
#include "db/lifecycle/adoption.h"

namespace litefs {

struct DatabaseParts {
  CommittedState state;
  History history{state};
  OpenFiles files{state};
  // Of a primary.
  SuperJournal super{state, files};
  TransactionRecorder recorder{state, files};
  JournalCapture journal{state, files, super, recorder};
  WalIndexUse wal_index{state, files};
  WalCapture wal{state, files, wal_index, recorder, journal};
  ForeignWrites foreign{state, files, recorder, journal, wal};
  CaptureGate gate{state, files, wal_index, super, journal, wal, foreign};
  PreparedCommit commit{state, files, recorder, journal, wal};
  PageReader pages{state, files, journal, wal, foreign};
  // Of a replica, and of a start.
  ReplicaFiles replica{state, files};
  Applier applier{state, history, files, replica};
  Divergence divergence{state, history, files, replica, applier};
  SnapshotReceiver snapshot{state, files, replica, applier, divergence};
  IncomingRecords records{state, applier, snapshot};
  // Of a primary: whole files.
  WriterLoan loan{state, files, replica, applier, divergence};
  Removal removal{state, files, recorder, journal, applier};
  Adoption adoption{state, files, recorder, journal, removal};
};

}  // namespace litefs
