// Listening for connections.

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "env/file.h"
#include "env/net/address.h"
#include "env/net/loop_uv.h"
#include "env/sockets_directory.h"

namespace litefs {

std::string socket_address_text(const struct sockaddr* address) {
  char host[INET6_ADDRSTRLEN] = "?";
  uv_ip_name(address, host, sizeof host);
  uint16_t port = 0;
  if (address->sa_family == AF_INET) {
    port = reinterpret_cast<const sockaddr_in*>(address)->sin_port;
  } else if (address->sa_family == AF_INET6) {
    port = reinterpret_cast<const sockaddr_in6*>(address)->sin6_port;
  }
  return HostPort{.host = host, .port = ntohs(port)}.text();
}

sockaddr_storage with_port(sockaddr_storage address, uint16_t port) {
  if (address.ss_family == AF_INET) {
    reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
  } else {
    reinterpret_cast<sockaddr_in6&>(address).sin6_port = htons(port);
  }
  return address;
}

namespace {

// The kernel lowers it to net.core.somaxconn.
constexpr int kBacklog = 65535;

sockaddr_storage any_address(const char* number, uint16_t port) {
  sockaddr_storage out{};
  if (number[0] == ':') {
    uv_ip6_addr(number, port, reinterpret_cast<sockaddr_in6*>(&out));
  } else {
    uv_ip4_addr(number, port, reinterpret_cast<sockaddr_in*>(&out));
  }
  return out;
}

struct ListenHandle {
  union {
    uv_handle_t any;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
  } uv;
  UvLoop* loop = nullptr;
  UvSocket::Kind kind = UvSocket::Kind::kTcp;
  std::string address;
  std::shared_ptr<EventLoop::OnAccept> on_accept;

  void accept(int status) {
    if (status != 0) {
      loop->log().warning("accepting a connection failed").kv("address", address).kv("error", uv_strerror(status));
      return;
    }
    UvSocket* socket = new UvSocket(*loop, kind);
    const int accepted = open_handle(socket->handle(), [&] { return uv_accept(&uv.stream, socket->stream()); });
    if (accepted != 0) return socket->close();
    std::shared_ptr<EventLoop::OnAccept> call = on_accept;
    (*call)(socket->hand_out(address));
  }
};

class UvListener final : public Listener {
 public:
  UvListener(UvLoop& loop, UvSocket::Kind kind, EventLoop::OnAccept on_accept)
      : loop_(loop), handle_(new ListenHandle) {
    CHECK(loop.in_loop_thread());
    loop_.count_object(1);
    handle_->loop = &loop;
    handle_->kind = kind;
    handle_->on_accept = std::make_shared<EventLoop::OnAccept>(std::move(on_accept));
    if (kind == UvSocket::Kind::kTcp) {
      CHECK_EQ(uv_tcp_init(loop.uv(), &handle_->uv.tcp), 0);
    } else {
      CHECK_EQ(uv_pipe_init(loop.uv(), &handle_->uv.pipe, 0), 0);
    }
    handle_->uv.any.data = handle_;
  }
  ~UvListener() override {
    CHECK(loop_.in_loop_thread());
    loop_.count_object(-1);
    close_handle(&handle_->uv.any, [](uv_handle_t* h) { delete static_cast<ListenHandle*>(h->data); });
  }

  uint16_t port() const override { return port_; }
  const std::string& address() const override { return handle_->address; }

  void show_host_as(const std::string& host) { handle_->address = HostPort{.host = host, .port = port_}.text(); }

  // A libuv code.
  int listen_tcp(const sockaddr_storage& address) {
    int code = open_handle(&handle_->uv.any, [&] { return uv_tcp_bind(&handle_->uv.tcp, as_sockaddr(address), 0); });
    if (code == 0) code = listen();
    if (code != 0) return code;
    sockaddr_storage bound{};
    int length = sizeof bound;
    code = uv_tcp_getsockname(&handle_->uv.tcp, reinterpret_cast<sockaddr*>(&bound), &length);
    if (code != 0) return code;
    handle_->address = socket_address_text(as_sockaddr(bound));
    port_ = ntohs(bound.ss_family == AF_INET ? reinterpret_cast<sockaddr_in&>(bound).sin_port
                                             : reinterpret_cast<sockaddr_in6&>(bound).sin6_port);
    return 0;
  }
  int listen_pipe(const std::string& path) {
    handle_->address = path;
    int code = open_handle(&handle_->uv.any, [&] { return uv_pipe_bind(&handle_->uv.pipe, path.c_str()); });
    // Before listen(): nobody can connect to a socket that does not listen yet.
    if (code == 0 && ::chmod(path.c_str(), 0600) != 0) code = uv_translate_sys_error(errno);
    return code == 0 ? listen() : code;
  }

 private:
  int listen() {
    return uv_listen(&handle_->uv.stream, kBacklog,
                     [](uv_stream_t* h, int status) { static_cast<ListenHandle*>(h->data)->accept(status); });
  }

  UvLoop& loop_;
  ListenHandle* handle_;
  uint16_t port_ = 0;
};

// Removes the socket of a dead process. kBusy: a living one listens.
Status clear_stale_socket(const std::string& path) {
  struct stat info;
  if (::lstat(path.c_str(), &info) != 0) return {};
  if (!S_ISSOCK(info.st_mode)) {
    return Error(ErrorCode::kExists, "listening on " + path + ": a file that is no socket is there");
  }
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path.data(), path.size());
  const OwnedDescriptor fd =
      OwnedDescriptor::from([] { return ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); });
  if (fd.get() < 0) return errno_error(errno, "making a socket");
  int code = ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
  if (code == 0 || errno != ECONNREFUSED) {
    return Error(ErrorCode::kBusy, "listening on " + path + ": another process listens there");
  }
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
    return errno_error(errno, "removing the stale socket " + path);
  }
  return {};
}

Result<std::unique_ptr<Listener>> bind_to_path(UvLoop& loop, const std::string& path, EventLoop::OnAccept on_accept) {
  std::string what = "listening on " + path;
  if (path.empty() || path.size() >= sizeof(sockaddr_un::sun_path)) {
    return Error(ErrorCode::kInvalid, what + ": a socket's path has 1 to 107 bytes");
  }
  TRY(clear_stale_socket(path));
  auto listener = std::make_unique<UvListener>(loop, UvSocket::Kind::kPipe, std::move(on_accept));
  int code = listener->listen_pipe(path);
  if (code != 0) return uv_error(code, what);
  return std::unique_ptr<Listener>(std::move(listener));
}

// Makes its socket again if that vanishes (env/sockets_directory.h), with the owner and the mode that it last had.
class RenewedListener final : public Listener {
 public:
  RenewedListener(UvLoop& loop, std::unique_ptr<Listener> first, EventLoop::OnAccept on_accept)
      : loop_(loop),
        path_(first->address()),
        on_accept_(std::move(on_accept)),
        listener_(std::move(first)),
        timer_(loop.timer([this] { look(); })) {
    timer_->start(0, kSocketLookEveryMs);
  }

  uint16_t port() const override { return 0; }
  const std::string& address() const override { return path_; }

 private:
  void look() {
    if (socket_needs_renewal(path_)) return renew();
    const Result<FileInfo> info = files_->info(path_);
    if (info.ok() && (seen_.inode == 0 || seen_.is_same_file(info.value()))) seen_ = info.value();
  }

  void renew() {
    listener_.reset();  // first, as it removes the path
    Result<std::unique_ptr<Listener>> made = bind_to_path(loop_, path_, on_accept_);
    if (!made.ok()) return;  // the next look tries again
    listener_ = std::move(made).value();
    if (seen_.inode != 0) static_cast<void>(files_->set_owner(path_, seen_.uid, seen_.gid, seen_.mode).ok());
  }

  UvLoop& loop_;
  const std::string path_;
  const EventLoop::OnAccept on_accept_;
  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  FileInfo seen_;  // of the first socket
  std::unique_ptr<Listener> listener_;
  const std::unique_ptr<Timer> timer_;
};

}  // namespace

Result<std::unique_ptr<Listener>> listen_on_port(UvLoop& loop, const std::string& address,
                                                 const EventLoop::OnAccept& on_accept) {
  HostPort target = TRY(parse_address(address));
  std::string what = "listening on " + address;
  std::vector<sockaddr_storage> candidates;
  const bool is_ipv4_wildcard = target.host == "0.0.0.0";
  if (target.host.empty() || is_ipv4_wildcard) {
    // One IPv6 socket takes IPv4 too; a machine without IPv6 gets an IPv4 one. Go, and so LiteFS, reads 0.0.0.0 so too.
    candidates = {any_address("::", target.port), any_address("0.0.0.0", target.port)};
  } else {
    const NameRecord found = find_addresses(target.host, 0);
    if (!found.failure.empty()) return Error(ErrorCode::kInvalid, what + ": " + found.failure);
    for (const sockaddr_storage& one : found.addresses) candidates.push_back(with_port(one, target.port));
  }
  int code = UV_EADDRNOTAVAIL;
  for (const sockaddr_storage& candidate : candidates) {
    auto listener = std::make_unique<UvListener>(loop, UvSocket::Kind::kTcp, on_accept);
    code = listener->listen_tcp(candidate);
    if (code == 0 && is_ipv4_wildcard) listener->show_host_as(target.host);
    if (code == 0) return std::unique_ptr<Listener>(std::move(listener));
    // For 0.0.0.0 IPv4 alone will do: another program may have the port for IPv6.
    if (code != UV_EADDRNOTAVAIL && code != UV_EAFNOSUPPORT && !is_ipv4_wildcard) break;
  }
  if (code == UV_EADDRINUSE) {
    return Error(ErrorCode::kBusy, what + ": another process has this port");
  }
  return uv_error(code, what);
}

Result<std::unique_ptr<Listener>> listen_on_path(UvLoop& loop, const std::string& path, EventLoop::OnAccept on_accept) {
  std::unique_ptr<Listener> listener = TRY(bind_to_path(loop, path, on_accept));
  if (!socket_may_vanish(path)) return listener;
  return std::unique_ptr<Listener>(new RenewedListener(loop, std::move(listener), std::move(on_accept)));
}

}  // namespace litefs
