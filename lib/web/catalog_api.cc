#include "web/catalog_api.h"

#include "db/state/paths.h"
#include "db/store.h"
#include "node/admin/export_stream.h"
#include "node/database_catalog.h"
#include "node/node.h"
#include "node/status/node_role.h"
#include "node/verify_work.h"
#include "web/answers.h"

namespace litefs {
namespace {

op::DatabaseAccess database_access(const Options& options) {
  using Way = op::DatabaseAccess::Way;
  if (options.program.serve.is_on) return {Way::kPlainFiles};
  return {options.fuse_dir.empty() ? Way::kVfs : Way::kMount, options.fuse_dir};
}

// A thread of the application may still read a stream when the node closes its databases.
template <class Source>
Pieces pieces_until_stop(Node& node, const std::shared_ptr<Source>& source, const std::shared_ptr<bool>& ticket) {
  return {[&node, source, ticket] { return node.is_stopping() ? node_is_stopping() : source->next(); }};
}

}  // namespace

template <class Op, class Job>
Status CatalogApi::run_on_worker(const op::Call<Op>& call, Job job) {
  threads_.work([job, name = call.request.name]() -> Result<typename Op::Answer> { return job(name); }, call.reply);
  return {};
}

Status CatalogApi::run(const op::Call<op::CheckImport>& call) {
  return run_on_worker(call, [this](const std::string& name) -> Result<op::DatabaseAccess> {
    TRY(node_.catalog().may_import(name));
    return database_access(node_.options());
  });
}

Status CatalogApi::run(const op::Call<op::CheckKeepable>& call) {
  return run_on_worker(call, [this](const std::string& name) -> Result<std::string> {
    TRY(node_.catalog().check_keepable(name));
    return std::string();
  });
}

Status CatalogApi::run(const op::Call<op::CapturePosition>& call) {
  return run_on_worker(call, [this](const std::string& name) { return node_.catalog().captured_position(name); });
}

Status CatalogApi::run(const op::Call<op::Delete>& call) {
  return run_on_worker(call, [this](const std::string& name) { return node_.catalog().delete_named(name); });
}

Result<std::shared_ptr<bool>> CatalogApi::admit_stream() {
  if (stream_ticket_.use_count() > kStreamsMax) return too_many("exports");
  return stream_ticket_;
}

Status CatalogApi::run(const op::Call<op::Export>& call) {
  const std::shared_ptr<Database> database = node_.store().find(call.request.name);
  if (!database) return Error(ErrorCode::kNotFound, "there is no database '" + call.request.name + "'");
  TRY(ExportSource::check_shown(*database));
  const std::shared_ptr<bool> ticket = TRY(admit_stream());
  // The key of the hold on the change log counts down from the top, as replicas count their keys up from 1.
  Pieces pieces = pieces_until_stop(node_, std::make_shared<ExportSource>(database, ~exports_begun_++), ticket);
  pieces.failure = ExportSource::failure;
  call.reply(pieces);
  return {};
}

Status CatalogApi::run(const op::Call<op::Verify>& call) {
  const std::string& name = call.request.name;
  if (!name.empty()) TRY(check_database_name(name));
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  if (!public_verification_.expired())
    return Error(ErrorCode::kBusy, "another verification is under way; try again later");
  const auto work = std::make_shared<VerifyWork>(node_.store(), node_.catalog(), name);
  public_verification_ = work;
  call.reply(pieces_until_stop(node_, work, nullptr));
  return {};
}

Status CatalogApi::run(const op::Call<op::VerifyLocally>& call) {
  const std::shared_ptr<bool> ticket = TRY(admit_stream());
  const auto work = std::make_shared<VerifyWork>(node_.store(), node_.catalog(), call.request.name);
  call.reply(pieces_until_stop(node_, work, ticket));
  return {};
}

}  // namespace litefs
