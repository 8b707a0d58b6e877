#include "embed/guests/guest_server.h"

#include <utility>

#include "env/data_layout.h"
#include "node/core/front_end.h"
#include "node/database_catalog.h"

namespace litefs {

Result<std::unique_ptr<GuestServer>> GuestServer::start(Node& node) {
  const std::string path = sockets_dir(node.options().data_dir) + "/" + kGuestSocketName;
  auto listener = TRY(IpcServer::start(path, node.environment().log));
  return std::unique_ptr<GuestServer>(new GuestServer(node, std::move(listener)));
}

GuestServer::GuestServer(Node& node, std::unique_ptr<IpcServer> server) : server_(std::move(server)) {
  node_ = &node;
  node.watchers().add(*this);
  server_->serve(*this);
}

GuestServer::~GuestServer() {
  cancel_waits();
  server_->stop();
  node_->watchers().remove(*this);
}

Status GuestServer::delete_database(const std::string& name) {
  TRY(check_database_name(name));
  TRY(capture(name));
  FrontEnd* const front_end = node_->front_end();
  return front_end ? front_end->delete_database(name) : Error(ErrorCode::kCancelled, "the node stops");
}

Status GuestServer::capture(const std::string& name) {
  const Result<std::string> position = node_->catalog().captured_position(name);
  return position.ok() || position.error().code() == ErrorCode::kNotFound ? Status() : position.error();
}

void GuestServer::position_moved(const std::string& /*name*/, std::span<const TransactionInfo> /*steps*/) {
  note_change();
  server_->position_moved();
}

void GuestServer::role_changed() {
  note_change();
  server_->state_changed();
}

}  // namespace litefs
