// The operations on a database as a whole: the steps of an import and a deletion, the streamed export, and the
// verification (operations.h). Thread rule: the web loop's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "web/operations.h"
#include "web/web_threads.h"

namespace litefs {

class Node;
class VerifyWork;

class CatalogApi {
 public:
  CatalogApi(Node& node, WebThreads& threads) : node_(node), threads_(threads) {}

  Status run(const op::Call<op::CheckImport>& call);
  Status run(const op::Call<op::CheckKeepable>& call);
  Status run(const op::Call<op::CapturePosition>& call);
  Status run(const op::Call<op::Delete>& call);
  Status run(const op::Call<op::Export>& call);
  Status run(const op::Call<op::Verify>& call);
  Status run(const op::Call<op::VerifyLocally>& call);

 private:
  // Of the local exports and verifications together. Each buffers a few megabytes.
  static constexpr int64_t kStreamsMax = 16;

  template <class Op, class Job>
  Status run_on_worker(const op::Call<Op>& call, Job job);
  // Returns what a stream holds for as long as it counts against kStreamsMax.
  Result<std::shared_ptr<bool>> admit_stream();

  Node& node_;
  WebThreads& threads_;
  const std::shared_ptr<bool> stream_ticket_ = std::make_shared<bool>();
  uint64_t exports_begun_ = 0;
  std::weak_ptr<VerifyWork> public_verification_;
};

}  // namespace litefs
