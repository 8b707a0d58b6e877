// Gives databases their ACLs and extended attributes on other nodes. The node itself replicates only their owner and
// mode, so the rest goes through the archive, in a table of its own.
//
// Thread rule: one thread.
#pragma once

#include <map>
#include <set>
#include <string>

#include "files/copier.h"

namespace litefs {

class DatabaseAttributes {
 public:
  explicit DatabaseAttributes(const KeeperParts& parts) : parts_(parts) {}

  // At a comparison. A file without attributes that was made after this time may have been restored by the node, so it
  // gets the archive's.
  void begin(int64_t done_until_ns) { restored_from_ns_ = done_until_ns; }
  // After the archive has been opened or has changed.
  Status read(Archive& archive);
  // Sets the attributes of the databases that have appeared or changed, and of those that have others in the archive
  // now. A file that refuses them stays as it is.
  void place();
  // On the primary: whether a database's attributes differ from the archive's.
  bool find_news();
  Status store(Archive& archive, const ArchiveRound& head);

 private:
  void write_all(const std::set<std::string>& paths);
  Result<Descriptor> open_database(const std::string& path, const Place& place) const;

  const KeeperParts parts_;
  std::map<std::string, std::string> stored_;  // by path; none is empty
  std::map<std::string, std::string> news_;
  std::set<std::string> to_place_;
  int64_t restored_from_ns_ = INT64_MAX;
};

}  // namespace litefs
