// What the objects that live for one start of a database work on. Thread rule: plain references.
#pragma once

#include "db/apply/divergence.h"
#include "db/capture/wal_capture.h"
#include "db/lifecycle/adoption.h"
#include "db/plain/parking.h"

namespace litefs {

struct StartParts {
  CommittedState& state;
  OpenFiles& files;
  SuperJournal& super;
  TransactionRecorder& recorder;
  JournalCapture& journal;
  WalCapture& wal;
  ReplicaFiles& replica;
  Applier& applier;
  Divergence& divergence;
  Adoption& adoption;
  Checkpointer& checkpointer;
  Parking& parking;
};

}  // namespace litefs
