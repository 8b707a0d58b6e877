// A node's end of the channel to its witness, and that process's life (tools/daemon/witness_process.h).
//
// The witness has the channel as its standard input. Its descriptor kWitnessDismissal becomes readable when it is
// dismissed, which cannot fail as a message can. No forked process keeps the node's end, so it closes with the node.
//
// Thread rule: one thread at a time.
#pragma once

#include <sys/socket.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/result.h"
#include "env/child_process.h"
#include "env/owned_descriptor.h"

namespace litefs {

// The argument with which the program `litefs` is the witness of the process that has started it.
inline constexpr const char* kWitnessWord = "witness-of-node";
inline constexpr int kWitnessDismissal = 3;
// A message is this byte, and then a text or, as ancillary data, a socket. The witness's one answer has it too.
inline constexpr char kWitnessMark = 'w';
inline constexpr size_t kWitnessMessageBytesMax = size_t{128} << 10;

// The header of one message, with room for one descriptor.
struct WitnessMessage {
  explicit WitnessMessage(std::string& text) : bytes{text.data(), text.size()} {
    header.msg_iov = &bytes;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }

  iovec bytes;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
};

class WitnessChannel {
 public:
  // The witness's descriptors, which it has to move into their places in this order.
  struct Ends {
    int channel;
    int dismissal;
  };
  using Start = std::function<Result<ChildProcess>(const Ends& ends)>;

  static Result<std::unique_ptr<WitnessChannel>> open(const Start& start);
  // Starts `program`, which is looked for in PATH unless it has a slash. Sends the greeting, and waits for the answer.
  static Result<std::unique_ptr<WitnessChannel>> spawn(const std::string& program, const std::string& greeting);
  // Dismisses the witness.
  ~WitnessChannel();
  WitnessChannel(const WitnessChannel&) = delete;
  WitnessChannel& operator=(const WitnessChannel&) = delete;

  // Does not wait. An error dismisses the witness, and nothing is sent from then on. `socket` may be null.
  Status send(const std::string& text, const int* socket);

 private:
  WitnessChannel(OwnedDescriptor channel, OwnedDescriptor dismissal)
      : channel_(std::move(channel)), dismissal_(std::move(dismissal)) {}
  void dismiss();

  const OwnedDescriptor channel_;
  const OwnedDescriptor dismissal_;
  ChildProcess process_;
  bool is_dismissed_ = false;
};

}  // namespace litefs
